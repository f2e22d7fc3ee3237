// Two threads book a seat each. The argument selects how they count.
using System;
using System.Threading;

static class Seats
{
    static readonly object Gate = new object();
    static int booked;

    static void Book(string mode)
    {
        switch (mode)
        {
            case "increment":
                booked++;
                break;
            case "two-locks":
                int seen;
                lock (Gate) seen = booked;
                lock (Gate) booked = seen + 1;
                break;
            case "locked":
                lock (Gate) booked++;
                break;
            case "atomic":
                Interlocked.Increment(ref booked);
                break;
        }
    }

    static int Main(string[] arguments)
    {
        var first = new Thread(() => Book(arguments[0]));
        var second = new Thread(() => Book(arguments[0]));
        first.Start();
        second.Start();
        first.Join();
        second.Join();
        if (booked == 2) return 0;
        Console.Error.WriteLine($"{booked} seat is booked");
        return 1;
    }
}
