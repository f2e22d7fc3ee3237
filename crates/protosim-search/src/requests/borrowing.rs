//! Adapts the request of one test, so that it can race with that of another.
//!
//! Its own object and its own session do not exist in the other test. So it takes the IDs in its path,
//! and its credentials, from its *host*: the request in whose state both run. A wrong guess costs one
//! trial, in which it fails even alone.

use protosim_traffic::http::Request;

/// Parts of the names of the headers that say who is calling.
const CREDENTIALS: [&str; 6] = ["auth", "cookie", "csrf", "key", "token", "user"];

#[derive(Clone, Copy)]
struct Segment<'a> {
    /// The number of slashes before it.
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
    let length = segments(earlier).len();
    let is_inside = common_start(earlier, later).len() == length && have_same_ids(earlier, later);
    let names_object = segments(later).get(length).is_some_and(|next| next.is_id);
    earlier.method == "POST" && is_inside && names_object
}

/// The `guest` with the IDs and the credentials of its `host`.
pub(super) fn borrow(guest: &Request, host: &Request) -> Request {
    let mut path = Vec::from_iter(guest.path().split('/'));
    for (of_host, of_guest) in common_start(host, guest) {
        path[of_guest.position] = of_host.text;
    }
    let target = path.join("/") + &guest.target[guest.path().len()..];

    let is_credential = |(name, _): &&(String, String)| {
        let name = name.to_lowercase();
        name != "user-agent" && CREDENTIALS.iter().any(|part| name.contains(part))
    };
    let own = guest.headers.iter().filter(|header| !is_credential(header));
    let headers = own.chain(host.headers.iter().filter(is_credential)).cloned().collect();
    let mut request = guest.readdressed(target, headers);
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
    use super::*;

    fn request(line: &str, header: &str) -> Request {
        let text = format!("{line} HTTP/1.1\r\n{header}\r\nContent-Length: 2\r\n\r\n{{}}");
        Request::parse(text.as_bytes()).unwrap().unwrap()
    }

    #[test]
    fn guest_takes_the_object_and_the_session_of_its_host() {
        let host = request("DELETE /posts/1", "Cookie: ann");
        let guest = request("PUT /posts/7/tags/9?force", "Cookie: bob");
        let expected =
            "PUT /posts/1/tags/9?force HTTP/1.1\r\nContent-Length: 2\r\nCookie: ann\r\n\r\n{}";
        assert_eq!(borrow(&guest, &host).bytes, expected.as_bytes());
    }

    #[test]
    fn guest_keeps_its_action() {
        let [guest, host] = ["POST /cancel/7", "POST /pay/1"].map(|line| request(line, "A: b"));
        assert_eq!(borrow(&guest, &host).target, "/cancel/1");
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
