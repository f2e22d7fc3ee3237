//! The times and zones at which calendar code tends to break.

use protosim_cluster::config::Date;

#[derive(Clone, Copy)]
enum Day {
    /// A month, and a day of it.
    Fixed(u8, u8),
    /// The first Sunday from such a day on.
    Sunday(u8, u8),
}

/// A moment that recurs.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    day: Day,
    /// In UTC.
    time: &'static str,
    pub(super) zone: Option<&'static str>,
}

const fn moment(day: Day, time: &'static str, zone: Option<&'static str>) -> Moment {
    Moment { day, time, zone }
}

pub(super) const MOMENTS: [Moment; 12] = [
    // It is already tomorrow there.
    moment(Day::Fixed(5, 31), "22:30:00", Some("Pacific/Auckland")),
    // It is still 31 March there. The next month and the previous one have no such day.
    moment(Day::Fixed(4, 1), "02:00:00", Some("America/Los_Angeles")),
    moment(Day::Fixed(2, 29), "12:00:00", None),
    moment(Day::Fixed(3, 31), "12:00:00", None),
    // An hour ago was last year. In 2027 and 2028, so was the start of this week.
    moment(Day::Fixed(1, 1), "00:20:00", None),
    // Clocks go forward in the next second, or back within the hour.
    moment(Day::Sunday(3, 8), "06:59:59", Some("America/New_York")),
    moment(Day::Sunday(10, 25), "00:30:00", Some("Europe/Berlin")),
    moment(Day::Fixed(1, 31), "23:59:59", None),
    // Each number has a leading zero, and is not octal.
    moment(Day::Fixed(8, 9), "08:09:08", None),
    // The offset has half an hour, and the local day ends.
    moment(Day::Fixed(2, 28), "18:29:59", Some("Asia/Kolkata")),
    moment(Day::Fixed(12, 31), "23:59:59", None),
    // The hour that has just ended begins again.
    moment(Day::Sunday(11, 1), "05:59:59", Some("America/New_York")),
];

impl Moment {
    /// The moment's first occurrence after the `usual` day, in the format of RFC 3339. `None` if
    /// that is after the `last` one.
    pub(super) fn next(self, usual: Date, last: Option<Date>) -> Option<String> {
        let mut date = usual.next_day();
        while !self.day.is(date) {
            date = date.next_day();
        }
        last.is_none_or(|last| date <= last).then(|| format!("{date}T{}Z", self.time))
    }
}

impl Day {
    fn is(self, date: Date) -> bool {
        match self {
            Self::Fixed(month, day) => date.month() == month && date.day() == day,
            Self::Sunday(month, day) => date.is_first_sunday_from(month, day),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn change_of_clocks_moves_with_the_year_unless_a_certificate_expires_first() {
        let date = |text: &str| Date::try_from(text.to_owned()).unwrap();
        let spring = MOMENTS[5];
        assert_eq!(spring.next(Date::default(), None).unwrap(), "2026-03-08T06:59:59Z");
        assert_eq!(spring.next(date("2026-06-01"), None).unwrap(), "2027-03-14T06:59:59Z");
        assert_eq!(spring.next(date("2026-06-01"), Some(date("2027-03-13"))), None);
    }
}
