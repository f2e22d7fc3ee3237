//! The pairs of requests that a search for web races has planned, and what has become of each.

use serde::{Deserialize, Serialize};

/// Two requests that are to run at the same time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RequestPair {
    /// The route of each request, and its number among the recorded ones with that route:
    /// `POST /posts/*/likes #2`.
    pub requests: [String; 2],
    /// Why the plan has the pair.
    pub reason: PairReason,
    /// The furthest that any run has got with the pair.
    pub result: PairResult,
}

/// Why two requests may have a race, the most promising reason first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum PairReason {
    /// One request is sent twice.
    DoubleClick,
    /// One request is repeated until it is refused. The last one that has succeeded is sent twice.
    Limit,
    /// A test shows that the second request is refused after the first.
    Refusal,
    /// The two requests use the same rows. One reads without a lock what the other writes, and then
    /// writes too.
    UnlockedCheck,
    /// The two requests use the same rows.
    SameRows,
    /// The two requests use the same tables.
    SameTables,
    /// The second request only reads rows that the first one writes.
    Reader,
    /// The plan lacks the pair, but a stored scenario has it.
    Stored,
}

/// How far the race of a pair has got, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum PairResult {
    /// No run has had the pair.
    Untried,
    /// The second request fails even if it comes first.
    OneOrder,
    /// The request was never refused, or was refused at its second try.
    NoLimit,
    /// The first request has failed when it was sent again.
    NotRepeatable,
    /// The requests have changed no data that is compared.
    ChangedNothing,
    /// Neither request could run in the middle of the other.
    NeverOverlapped,
    /// The way in which tests use their database has kept the race from being judged.
    NotJudged,
    /// The requests have overlapped, and had the result of a serial order.
    Passed,
    /// The requests have a race condition.
    Failed,
}

/// How far the races of a route have got, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RouteProgress {
    /// No run has had the route.
    Untried,
    /// The route's request has failed when it was sent again.
    Failed,
    /// The route has changed no data that is compared.
    ChangedNothing,
    /// No other request could run in the middle of the route.
    NeverOverlapped,
    /// The way in which tests use their database has kept a race from being judged.
    NotJudged,
    /// The route has overlapped with a request, but its double click or its best pair was not
    /// judged.
    PartlyRaced,
    /// The route's double click and its most promising pair were judged.
    Raced,
}

impl RequestPair {
    /// Names both requests, or the only one.
    #[must_use]
    pub fn title(&self) -> String {
        let [first, second] = &self.requests;
        if first == second { first.clone() } else { format!("{first} and {second}") }
    }

    /// The route of each request.
    #[must_use]
    pub fn routes(&self) -> [&str; 2] {
        self.requests
            .each_ref()
            .map(|name| name.rsplit_once(" #").map_or(&**name, |(route, _)| route))
    }
}

impl PairReason {
    /// Whether two different writers were paired for the data that they use.
    #[must_use]
    pub const fn is_by_data(self) -> bool {
        matches!(self, Self::UnlockedCheck | Self::SameRows | Self::SameTables)
    }

    /// A few words for a list of pairs.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::DoubleClick => "double click",
            Self::Limit => "at its limit",
            Self::Refusal => "refused in a test",
            Self::UnlockedCheck => "check without a lock",
            Self::SameRows => "same rows",
            Self::SameTables => "same tables",
            Self::Reader => "reader",
            Self::Stored => "stored",
        }
    }
}

impl PairResult {
    /// Follows a number of pairs, as in `3 passed`.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::Untried => "not reached",
            Self::OneOrder => "had only one order",
            Self::NoLimit => "had no quota to exceed",
            Self::NotRepeatable => "could not be replayed",
            Self::ChangedNothing => "changed no data",
            Self::NeverOverlapped => "never overlapped",
            Self::NotJudged => "could not be judged",
            Self::Passed => "passed",
            Self::Failed => "failed",
        }
    }
}

impl RouteProgress {
    /// How far these pairs have got with a route.
    pub(super) fn of(route: &str, pairs: &[RequestPair]) -> Self {
        let own = pairs.iter().filter(|pair| pair.routes().contains(&route));
        let progress = |pair: &RequestPair| match pair.result {
            PairResult::NotRepeatable if pair.routes()[0] == route => Self::Failed,
            PairResult::Untried
            | PairResult::OneOrder
            | PairResult::NoLimit
            | PairResult::NotRepeatable => Self::Untried,
            PairResult::ChangedNothing => Self::ChangedNothing,
            PairResult::NeverOverlapped => Self::NeverOverlapped,
            PairResult::NotJudged => Self::NotJudged,
            PairResult::Passed | PairResult::Failed => Self::PartlyRaced,
        };
        let furthest = own.clone().map(progress).max().unwrap_or(Self::Untried);

        let is_settled = |pair: &RequestPair| {
            matches!(
                pair.result,
                PairResult::ChangedNothing | PairResult::Passed | PairResult::Failed
            )
        };
        let mut double_clicks = own.clone().filter(|pair| pair.reason == PairReason::DoubleClick);
        // If two requests cannot both run, the next pair takes their place.
        let possible = own.filter(|pair| {
            let cannot_run =
                matches!(pair.result, PairResult::OneOrder | PairResult::NotRepeatable);
            pair.reason.is_by_data() && !cannot_run
        });
        let best = possible.min_by_key(|pair| pair.reason);
        let is_complete = double_clicks.any(is_settled) && best.is_none_or(is_settled);
        if furthest == Self::PartlyRaced && is_complete { Self::Raced } else { furthest }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The progress of `/a`, with a double click and with pairs for other routes.
    fn progress(double_click: PairResult, others: &[PairResult]) -> RouteProgress {
        let pair = |other: &str, reason, result| RequestPair {
            requests: [other.to_owned(), "POST /a #1".to_owned()],
            reason,
            result,
        };
        let mut pairs = vec![pair("POST /a #1", PairReason::DoubleClick, double_click)];
        pairs.extend(others.iter().map(|result| pair("POST /b #1", PairReason::SameRows, *result)));
        RouteProgress::of("POST /a", &pairs)
    }

    #[test]
    fn route_is_raced_after_its_double_click_and_its_best_possible_pair() {
        use PairResult::{NotJudged, NotRepeatable, OneOrder, Passed, Untried};

        assert_eq!(progress(Passed, &[]), RouteProgress::Raced);
        assert_eq!(progress(Passed, &[OneOrder, Passed, Untried]), RouteProgress::Raced);
        assert_eq!(progress(Passed, &[OneOrder, Untried]), RouteProgress::PartlyRaced);
        assert_eq!(progress(NotJudged, &[Passed]), RouteProgress::PartlyRaced);
        assert_eq!(progress(NotRepeatable, &[OneOrder]), RouteProgress::Failed);
        assert_eq!(progress(Untried, &[NotRepeatable]), RouteProgress::Untried);
    }
}
