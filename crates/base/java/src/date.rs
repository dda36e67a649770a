//! Dates as Java prints them.

/// A time in milliseconds since 1970 as Java's `Date` prints it, in UTC: `Sat Nov 21 01:09:29 UTC 2026`.
pub fn text(time_ms: i64) -> String {
    const DAYS: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let seconds = time_ms.div_euclid(1000);
    let (days, second) = (seconds.div_euclid(86_400), seconds.rem_euclid(86_400));
    let (year, month, day) = civil_date(days);
    let weekday = DAYS[days.rem_euclid(7) as usize];
    let month = MONTHS[month - 1];
    let (hour, minute, second) = (second / 3600, second / 60 % 60, second % 60);
    format!("{weekday} {month} {day:02} {hour:02}:{minute:02}:{second:02} UTC {year}")
}

/// 15 October 1582, the first day of the Gregorian calendar.
const GREGORIAN_START: i64 = -141_427;

/// Year, month and day of a day counted from 1970-01-01, in the Gregorian calendar. Internally years begin in
/// March, so that a leap day is the last day of its year.
pub fn civil_date(days: i64) -> (i64, usize, i64) {
    let days = days.saturating_add(719_468);
    let (era, day_of_era) = (days.div_euclid(146_097), days.rem_euclid(146_097));
    let year_of_era = (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    date_from_march(year_of_era + era * 400, day_of_year)
}

/// The date of a day of a year that begins in March.
const fn date_from_march(year: i64, day_of_year: i64) -> (i64, usize, i64) {
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    (if month <= 2 { year + 1 } else { year }, month as usize, day)
}

/// The same as Java's `GregorianCalendar` sees it: the Julian calendar counts before 15 October 1582.
pub fn calendar_date(days: i64) -> (i64, i64, i64) {
    let (year, month, day) = if days >= GREGORIAN_START {
        civil_date(days)
    } else {
        let days = days + 719_470;
        let (era, day_of_era) = (days.div_euclid(1461), days.rem_euclid(1461));
        let year_of_era = (day_of_era - day_of_era / 1460) / 365;
        date_from_march(year_of_era + era * 4, day_of_era - 365 * year_of_era)
    };
    (year, month as i64, day)
}

/// The day, counted from 1970-01-01, of a date in that calendar. Months and days beyond the year and the month
/// count on.
pub const fn calendar_day(year: i64, month: i64, day: i64) -> i64 {
    let (years, before) =
        years_and_days(year + (month - 1).div_euclid(12), (month - 1).rem_euclid(12) + 1, day);
    let gregorian = years.div_euclid(400) - years.div_euclid(100) - 719_468;
    if before + gregorian >= GREGORIAN_START { before + gregorian } else { before - 719_470 }
}

/// The year that begins in March, and the days up to this one if each fourth year is a leap year.
const fn years_and_days(year: i64, month: i64, day: i64) -> (i64, i64) {
    let years = if month <= 2 { year - 1 } else { year };
    let month_from_march = if month <= 2 { month + 9 } else { month - 3 };
    (years, years * 365 + years.div_euclid(4) + (153 * month_from_march + 2) / 5 + day - 1)
}

/// The day, counted from 1970-01-01, of a date that the Gregorian calendar has. Years beyond those of any format have none.
pub fn day_of(year: i64, month: i64, day: i64) -> Option<i64> {
    let is_possible = year.unsigned_abs() < 1 << 40 && (1..=12).contains(&month) && (1..=31).contains(&day);
    if !is_possible {
        return None;
    }
    let (years, before) = years_and_days(year, month, day);
    let days = before - years.div_euclid(100) + years.div_euclid(400) - 719_468;
    (civil_date(days) == (year, usize::try_from(month).ok()?, day)).then_some(days)
}
