//! Times in files: integers, decimal fractions, and dates.

/// A time in billionths of the unit of the file. Dates are in seconds.
pub(crate) type Billionths = i128;

const BILLION: Billionths = 1_000_000_000;

/// Parses `1734`, `1.651553368714E12`, or `2026-01-31T10:20:30.123Z`.
pub(crate) fn parse(text: &str) -> Option<Billionths> {
    number(text).or_else(|| date(text))
}

/// A time that is an integer.
pub(crate) fn whole(time: i64) -> Billionths {
    Billionths::from(time) * BILLION
}

fn number(text: &str) -> Option<Billionths> {
    let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
    let exponent: i32 = exponent.parse().ok()?;
    let is_negative = mantissa.starts_with('-');
    let mantissa = mantissa.trim_start_matches('-');
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.len() + fraction.len() > 30 || whole.is_empty() || exponent.unsigned_abs() > 30 {
        return None;
    }
    let digits =
        |sum: Billionths, digit: char| Some(sum * 10 + Billionths::from(digit.to_digit(10)?));
    let value = whole.chars().chain(fraction.chars()).try_fold(0, digits)?;
    let scale = exponent - i32::try_from(fraction.len()).ok()? + 9;
    let power = 10_i128.checked_pow(scale.unsigned_abs())?;
    let value = if scale < 0 { value / power } else { value.checked_mul(power)? };
    Some(if is_negative { -value } else { value })
}

fn date(text: &str) -> Option<Billionths> {
    let (date, time) = text.split_once(['T', ' '])?;
    let mut parts = date.splitn(3, '-').map(|part| part.parse::<i64>().ok());
    let (year, month, day) = (parts.next()??, parts.next()??, parts.next()??);
    let offset = time.rfind(['Z', '+', '-']).unwrap_or(time.len());
    let (time, zone) = time.split_at(offset);
    let mut parts = time.splitn(3, ':');
    let hours: i64 = parts.next()?.parse().ok()?;
    let minutes: i64 = parts.next()?.parse().ok()?;
    let seconds = number(&parts.next().unwrap_or("0").replace(',', "."))?;
    let is_valid =
        (1..=12).contains(&month) && (1..=31).contains(&day) && (0..=9999).contains(&year);
    if !is_valid || !(0..24).contains(&hours) || !(0..60).contains(&minutes) {
        return None;
    }
    let whole = days(year, month, day) * 86_400 + hours * 3_600 + minutes * 60 - shift(zone)?;
    Some(Billionths::from(whole) * BILLION + seconds)
}

/// The seconds by which a zone such as `+02:00` is ahead.
fn shift(zone: &str) -> Option<i64> {
    let digits: String = zone.chars().filter(char::is_ascii_digit).collect();
    if digits.is_empty() {
        return Some(0);
    }
    let number: i64 = digits.parse().ok()?;
    let (hours, minutes) =
        if digits.len() > 2 { (number / 100, number % 100) } else { (number, 0) };
    let seconds = hours * 3_600 + minutes * 60;
    Some(if zone.starts_with('-') { -seconds } else { seconds })
}

/// The days from 1970-01-01 to a date. Years begin in March, so that leap days are last.
fn days(year: i64, month: i64, day: i64) -> i64 {
    let year = if month <= 2 { year - 1 } else { year };
    let month = (month + 9) % 12;
    let leaps = year / 4 - year / 100 + year / 400;
    year * 365 + leaps + (month * 153 + 2) / 5 + day - 1 - 719_468
}

/// Converts times to integers in the largest unit that loses nothing and fits. The second value is
/// how many of them are one unit of the file.
pub(crate) fn scale(times: &[Billionths]) -> (Vec<i64>, i64) {
    for power in [0, 3, 6, 9] {
        let unit = 10_i128.pow(9 - power);
        let fits = |time: &Billionths| i64::try_from(time / unit).is_ok();
        let is_exact = times.iter().all(|time| time % unit == 0);
        let next_fits = times.iter().all(|time| i64::try_from(time / unit * 1_000).is_ok());
        if is_exact || power == 9 || !next_fits {
            let clamp = |time: &Billionths| match fits(time) {
                true => i64::try_from(time / unit).unwrap_or(i64::MAX),
                false if *time < 0 => i64::MIN + 1,
                false => i64::MAX - 1,
            };
            return (times.iter().map(clamp).collect(), 10_i64.pow(power));
        }
    }
    (Vec::new(), 1)
}

/// A result of [`scale`] in the unit of the file.
pub(crate) fn show(time: i64, scale: i64) -> String {
    let digits = scale.ilog10() as usize;
    let (sign, time, scale) =
        (if time < 0 { "-" } else { "" }, time.unsigned_abs(), scale.unsigned_abs());
    let text = format!("{sign}{}.{:0digits$}", time / scale, time % scale);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_dates_are_times() {
        for (text, expected) in [
            ("17", 17 * BILLION),
            ("-2.5", -5 * BILLION / 2),
            ("1.651553368714E12", 1_651_553_368_714 * BILLION),
            ("1970-01-01T00:00:01Z", BILLION),
            ("2000-02-29 12:00:00.5+02:00", 951_818_400 * BILLION + BILLION / 2),
        ] {
            assert_eq!(parse(text), Some(expected), "{text}");
        }
        for text in ["", "x", "1.2.3", "2000-13-01T00:00:00Z", "-", "1e99"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn the_unit_keeps_fractions() {
        assert_eq!(scale(&[3 * BILLION, 5 * BILLION]), (vec![3, 5], 1));
        assert_eq!(scale(&[BILLION / 2, 5 * BILLION]), (vec![500, 5_000], 1_000));
        assert_eq!([show(-50, 1_000), show(100, 1), show(0, 1_000)], ["-0.05", "100", "0"]);
        let late = 1_700_000_000_000_000_000 * BILLION;
        assert_eq!(scale(&[late + 1]), (vec![1_700_000_000_000_000_000], 1));
    }
}
