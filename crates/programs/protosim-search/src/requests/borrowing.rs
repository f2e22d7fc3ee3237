//! Adapts the request of one test, so that it can race with that of another.
//!
//! Its own objects and its own session do not exist in the other test. So it takes its IDs and its
//! credentials from its *host*: the request in whose state both run. The statements of both say which
//! values are IDs of the same kind, and their paths do where no statement is visible. A wrong guess
//! costs one trial, in which the request fails even alone.

use protosim_traffic::http::Request;
use protosim_traffic::state::State;
use serde_json::Value;

use super::bookkeeping::unqualified;
use super::lookups::{Input, Lookups, Part, is_same_value, is_word_byte};

/// Parts of the names of the headers that say who is calling.
const CREDENTIALS: [&str; 6] = ["auth", "cookie", "csrf", "key", "token", "user"];

#[derive(Clone, Copy)]
struct Segment<'a> {
    /// The number of slashes before the segment.
    position: usize,
    text: &'a str,
    is_id: bool,
}

/// The segments of a path, without the empty ones.
fn segments(request: &Request) -> Vec<Segment<'_>> {
    let route = request.route();
    // A route has fewer segments than its path if its last parameter takes several.
    let are_ids = route.split('/').map(|segment| segment == "*").chain(std::iter::repeat(true));
    let all = request.path().split('/').zip(are_ids).enumerate();
    let all = all.map(|(position, (text, is_id))| Segment { position, text, is_id });
    all.filter(|segment| !segment.text.is_empty()).collect()
}

/// The segments with which both paths begin, if any two IDs count as equal. Forms often name their
/// action before the ID, as in `/order/cancel/*`, so two of those may differ in that segment.
fn common_start<'a>(one: &'a Request, other: &'a Request) -> Vec<(Segment<'a>, Segment<'a>)> {
    let are_alike = |(own, other): &(Segment<'_>, Segment<'_>)| {
        own.is_id && other.is_id || own.text == other.text
    };
    let mut pairs = Vec::from_iter(segments(one).into_iter().zip(segments(other)));
    if has_action_before_id(one)
        && has_action_before_id(other)
        && segments(one).len() == segments(other).len()
    {
        pairs.remove(pairs.len() - 2);
    }
    pairs.into_iter().take_while(are_alike).collect()
}

fn has_action_before_id(request: &Request) -> bool {
    let [.., action, id] = segments(request)[..] else { return false };
    let is_collection = action.text.ends_with('s');
    request.method == "POST" && !action.is_id && !is_collection && id.is_id
}

pub(super) fn have_same_ids(one: &Request, other: &Request) -> bool {
    common_start(one, other).iter().all(|(own, other)| own.text == other.text)
}

pub(super) fn have_same_path(one: &Request, other: &Request) -> bool {
    let texts = |request| segments(request).into_iter().map(|segment| segment.text);
    texts(one).eq(texts(other))
}

/// Whether two requests could name the same object, such as `/posts/*` and `/posts/*/likes`.
pub(super) fn share_object(one: &Request, other: &Request) -> bool {
    // A path such as `/me` needs no ID, unless both only add to a collection.
    let only_add = one.method == "POST" && other.method == "POST";
    let is_singleton = have_same_path(one, other) && !only_add;
    is_singleton || common_start(one, other).iter().any(|(own, _)| own.is_id)
}

/// Whether a request adds to the collection in which a later one names an object.
pub(super) fn adds_object_of(earlier: &Request, later: &Request) -> bool {
    if earlier.method != "POST" {
        return false;
    }
    let length = segments(earlier).len();
    let is_inside = common_start(earlier, later).len() == length && have_same_ids(earlier, later);
    let names_object = segments(later).get(length).is_some_and(|next| next.is_id);
    is_inside && names_object
}

/// The `guest` with the IDs and the credentials of its `host`, which has run on this `state`.
pub(super) fn borrow(
    (guest, guest_lookups): (&Request, &Lookups),
    (host, host_lookups): (&Request, &Lookups),
    state: &State,
) -> Request {
    let [own, of_host] = [guest_lookups, host_lookups].map(Lookups::values);
    let mut target = guest.target.clone().into_bytes();
    let mut body = guest.body.clone();
    let mut parameters = guest.parameters.clone();
    for input in guest_lookups.inputs.iter().rev() {
        // The second account of a transfer becomes the host's second account.
        let nth = own[&input.key].iter().position(|value| is_same_value(value, &input.value));
        let hosted = nth.and_then(|nth| of_host.get(&input.key)?.get(nth));
        let value = hosted.map(|value| (*value).to_owned()).or_else(|| substitute(input, state));
        let Some(value) = value.filter(|value| is_plain(value)) else { continue };
        let value = spelled_like(&input.value, value);
        let text = if input.part == Part::Target { &mut target } else { &mut body };
        text.splice(input.bytes.clone(), value.bytes());
        if parameters.contains(&input.value) {
            parameters.push(value);
        }
    }
    let target = String::from_utf8_lossy(&target).into_owned();
    let guest = Request { parameters, ..guest.rewritten(target, guest.headers.clone(), body) };
    with_path_and_credentials(&guest, host)
}

/// If the `state` lacks the object of an input, the key of another one in its table.
fn substitute(Input { key, value, .. }: &Input, state: &State) -> Option<String> {
    let (_, table) = state.tables.iter().find(|(name, _)| unqualified(name) == key.table)?;
    // Any other value may well be new on purpose.
    if table.key != [key.column.as_str()] {
        return None;
    }
    let rows = table.rows.iter().filter_map(|row| serde_json::from_str::<Value>(row).ok());
    let text = |cell: &Value| cell.as_str().map_or_else(|| cell.to_string(), str::to_owned);
    let mut keys = Vec::from_iter(rows.map(|row| text(&row[&key.column])));
    if keys.iter().any(|other| is_same_value(other, value)) { None } else { keys.pop() }
}

/// Whether a value needs no escapes in a path, in JSON or in a form.
fn is_plain(value: &str) -> bool {
    !value.is_empty() && value.bytes().all(is_word_byte)
}

/// Gives a UUID from the database the hyphens that the request has in its own.
fn spelled_like(original: &str, mut value: String) -> String {
    let hyphens = Vec::from_iter(original.match_indices('-').map(|(index, _)| index));
    if !value.contains('-') && hyphens.len() == 4 && value.len() + hyphens.len() == original.len() {
        for index in hyphens {
            value.insert(index, '-');
        }
    }
    value
}

fn with_path_and_credentials(guest: &Request, host: &Request) -> Request {
    let mut path = Vec::from_iter(guest.path().split('/'));
    for (of_host, of_guest) in common_start(host, guest) {
        path[of_guest.position] = of_host.text;
    }
    let target = path.join("/") + &guest.target[guest.path().len()..];

    let is_credential = |(name, _): &&(String, String)| {
        let name = name.to_lowercase();
        name != "user-agent" && CREDENTIALS.iter().any(|part| name.contains(part))
    };
    // Fixtures often create the same account in each test, so its own may work too.
    let is_anonymous = !host.headers.iter().any(|header| is_credential(&header));
    let own = guest.headers.iter().filter(|header| is_anonymous || !is_credential(header));
    let headers = own.chain(host.headers.iter().filter(is_credential)).cloned().collect();
    let mut request = guest.rewritten(target, headers, guest.body.clone());
    request.parameters.extend(
        segments(host)
            .iter()
            .filter(|segment| segment.is_id)
            .map(|segment| segment.text.to_owned()),
    );
    // Its route must stay the same. That may end with one parameter for several segments.
    let rest = path.get(guest.route().split('/').count() - 1..).unwrap_or_default();
    if rest.len() > 1 {
        request.parameters.insert(0, rest.join("/"));
    }
    request
}

#[cfg(test)]
mod tests {
    use protosim_traffic::state::Table;

    use super::*;
    use crate::requests::testing::{exchange, lookups, request};

    #[test]
    fn guest_takes_the_object_and_the_session_of_its_host() {
        let host = request("DELETE /posts/1", "Cookie: ann");
        let guest = request("PUT /posts/7/tags/9?force {}", "Cookie: bob");
        let expected =
            "PUT /posts/1/tags/9?force HTTP/1.1\r\nCookie: ann\r\nContent-Length: 2\r\n\r\n{}";
        assert_eq!(with_path_and_credentials(&guest, &host).bytes, expected.as_bytes());
    }

    #[test]
    fn guest_keeps_its_action() {
        let [guest, host] = ["POST /cancel/7", "POST /pay/1"].map(|line| request(line, "A: b"));
        assert_eq!(with_path_and_credentials(&guest, &host).target, "/cancel/1");
    }

    #[test]
    fn ids_in_a_body_come_from_the_host_or_else_from_its_data() {
        let host = exchange("DELETE /posts/120", "DELETE FROM posts WHERE id = 120");
        let guest = exchange(
            r#"POST /likes {"post": 7, "user": 7, "stars": 7}"#,
            "INSERT INTO likes (post_id, user_id, stars) VALUES (7, 7, 7)",
        );
        let users =
            Table { key: vec!["id".into()], rows: vec![r#"{"id":3}"#.into()], ..Table::default() };
        let state = State { tables: [("app.users".to_owned(), users)].into() };

        let borrowed =
            borrow((&guest.request, &lookups(&guest)), (&host.request, &lookups(&host)), &state);
        let parsed = Request::parse(&borrowed.bytes).unwrap().unwrap();
        assert_eq!(parsed.body, br#"{"post": 120, "user": 3, "stars": 7}"#);
    }

    #[test]
    fn object_is_added_to_its_collection() {
        let adds = |one, other| adds_object_of(&request(one, "A: b"), &request(other, "A: b"));
        assert!(adds("POST /posts/", "PUT /posts/1/title"));
        assert!(!adds("POST /posts/1", "POST /posts/1/likes"));
        assert!(!adds("POST /posts/1", "DELETE /posts/1"));
    }

    #[test]
    fn only_requests_for_one_kind_of_object_share_it() {
        let share = |one, other| share_object(&request(one, "A: b"), &request(other, "A: b"));
        assert!(share("PATCH /posts/1", "POST /posts/2/likes"));
        assert!(share("PATCH /me", "PATCH /me"));
        assert!(!share("POST /posts", "POST /posts"));
        assert!(!share("PATCH /posts/1", "PATCH /users/1"));
        assert!(share("POST /order/pay/1/", "POST /order/cancel/2/"));
        assert!(!share("POST /order/edit/1", "POST /user/edit/1"));
        assert!(!share("POST /api/posts/1", "POST /api/users/1"));
    }
}
