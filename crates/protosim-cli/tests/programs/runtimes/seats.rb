# Two threads book a seat each. The argument selects how they count.
class Seats
  attr_accessor :plain

  def initialize
    @booked = 0
    @plain = 0
  end

  def booked
    @booked
  end

  def total
    @booked + @plain
  end

  def book
    @booked = booked + 1
  end
end

seats = Seats.new
lock = Mutex.new
work = {
  "method" => -> { seats.book },
  "two-locks" => lambda {
    seen = lock.synchronize { seats.plain }
    lock.synchronize { seats.plain = seen + 1 }
  },
  "locked" => -> { lock.synchronize { seats.book } },
  # Ruby checks for interrupts neither in accessors nor in the addition of integers.
  "atomic" => -> { seats.plain += 1 }
}.fetch(ARGV[0])

Array.new(2) { Thread.new { work.call } }.each(&:join)
abort "#{seats.total} seat is booked" unless seats.total == 2
