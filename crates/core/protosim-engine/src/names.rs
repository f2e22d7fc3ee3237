//! The names of nodes in scenarios, traces and reports.
//!
//! The engine knows only indices, with the servers first. A scenario names its targets with words,
//! or *selectors*. This file says which words exist and which nodes each could mean, without a
//! running cluster. `subject` is the node at which a step's trigger occurs, and `peer` the other
//! end of that packet's link.

use crate::engine::{NodeIndex, NodeSet};
use crate::faults::Selector;

/// The largest number of clients in a run.
pub const CLIENT_COUNT_MAX: u8 = 100;

/// The largest number of servers in a run of state machines.
pub const SERVER_COUNT_MAX: u8 = 7;

/// The largest number of servers in any run.
pub const MACHINE_COUNT_MAX: u8 = 32;

/// The prefix that restricts a word to nodes that are busy.
pub const BUSY: &str = "busy-";

/// Words that every system has.
const WORDS: [&str; 6] = ["replica", "replicas", "client", "clients", "subject", "peer"];

/// Which nodes a message or an event belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    /// A node that runs the system under test.
    Server,
    /// A node that runs the workload.
    Client,
    /// Any node.
    Any,
    /// No node.
    None,
}

/// Names the nodes of one cluster: `r0` and `c0` by number, `replicas` and `clients` for all of
/// them, `replica` and `client` for any of them, and the system's own words for servers by role.
///
/// These words are canonical: scenarios in memory use them, and they are inputs of seeds. Files and
/// reports [spell](Self::spell) them in the user's own names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeNames {
    /// The number of servers.
    pub servers: u8,
    /// The number of clients.
    pub clients: u8,
    /// The system's words for servers by role.
    pub roles: &'static [&'static str],
    /// Canonical words, each with the user's name for it, such as `("r0", "db")`.
    pub aliases: &'static [(&'static str, &'static str)],
}

impl NodeNames {
    /// The canonical names of a cluster without roles.
    #[must_use]
    pub const fn of(servers: u8, clients: u8) -> Self {
        Self { servers, clients, roles: &[], aliases: &[] }
    }

    /// A canonical word as files and reports have it. If one of the user's names is also a
    /// built-in word, such as `peer`, the built-in word begins with `@`.
    #[must_use]
    pub fn spell(self, selector: &Selector) -> Selector {
        let word = selector.word();
        match self.aliases.iter().find(|(canonical, _)| *canonical == word) {
            Some((_, alias)) => Selector::new(*alias),
            None if self.aliases.iter().any(|(_, alias)| *alias == word) => {
                Selector::new(format!("@{word}"))
            }
            None => selector.clone(),
        }
    }

    /// The inverse of [`Self::spell`].
    #[must_use]
    pub fn canonical(self, selector: &Selector) -> Selector {
        let word = selector.word();
        let aliased = self.aliases.iter().find(|(_, alias)| *alias == word);
        Selector::new(aliased.map_or_else(|| word.trim_start_matches('@'), |(word, _)| word))
    }

    /// The name of a node in reports.
    #[must_use]
    pub fn label(self, node: NodeIndex) -> String {
        self.spell(&self.name(node)).to_string()
    }

    /// Whether `selector` can name nodes in some cluster of this system.
    #[must_use]
    pub fn is_word(self, selector: &Selector) -> bool {
        let word = selector.word();
        let word = word.strip_prefix(BUSY).unwrap_or(word);
        WORDS.contains(&word)
            || self.roles.contains(&word)
            || numbered(word).is_some()
            || Selector::new(word).is_built_in(NodeIndex::COUNT_MAX)
    }

    /// The nodes that `selector` can name at some moment. The set is empty if the cluster has no
    /// such node. `None` if the selector is invalid.
    #[must_use]
    pub fn possible(self, selector: &Selector) -> Option<NodeSet> {
        if !self.is_word(selector) {
            return None;
        }
        let word = selector.word();
        let word = word.strip_prefix(BUSY).unwrap_or(word);
        Some(match word {
            "all" | "subject" | "peer" => self.party(Party::Any),
            "client" | "clients" => self.party(Party::Client),
            "replica" | "replicas" => self.party(Party::Server),
            word if self.roles.contains(&word) => self.party(Party::Server),
            word => match numbered(word) {
                Some(numbered) => self.numbered(numbered),
                None => {
                    let fixed = Selector::new(word).fixed(self.servers + self.clients);
                    fixed.unwrap_or(NodeSet::EMPTY)
                }
            },
        })
    }

    /// All nodes of a party.
    #[must_use]
    pub fn party(self, party: Party) -> NodeSet {
        let all = NodeSet::first(self.servers + self.clients);
        let servers = NodeSet::first(self.servers);
        match party {
            Party::Server => servers,
            Party::Client => all.difference(servers),
            Party::Any => all,
            Party::None => NodeSet::EMPTY,
        }
    }

    /// Whether `selector` names one server or one client by number.
    #[must_use]
    pub fn is_numbered(selector: &Selector) -> bool {
        numbered(selector.word()).is_some()
    }

    /// The node called `r3` or `c1`, if `selector` is such a name and the cluster has it.
    #[must_use]
    pub fn node(self, selector: &Selector) -> Option<NodeIndex> {
        self.numbered(numbered(selector.word())?).iter().next()
    }

    /// The nodes that a word names at every moment, or the set from which the system draws one of
    /// them.
    #[must_use]
    pub fn fixed(self, word: &str) -> Option<NodeSet> {
        match word {
            "replicas" => Some(self.party(Party::Server)),
            "clients" => Some(self.party(Party::Client)),
            _ => numbered(word).map(|numbered| self.numbered(numbered)),
        }
    }

    /// The canonical name of a node.
    #[must_use]
    pub fn name(self, node: NodeIndex) -> Selector {
        Selector::new(match node.number().checked_sub(self.servers) {
            None => format!("r{}", node.number()),
            Some(client) => format!("c{client}"),
        })
    }

    fn numbered(self, name: Numbered) -> NodeSet {
        match name {
            Numbered::Server(number) if number < self.servers => {
                NodeSet::only(NodeIndex::new(number))
            }
            Numbered::Client(number) if number < self.clients => {
                NodeSet::only(NodeIndex::new(self.servers + number))
            }
            Numbered::Server(_) | Numbered::Client(_) => NodeSet::EMPTY,
        }
    }
}

/// The text of a request, with the server that it asks: `Get(1) from r2`.
#[must_use]
pub fn with_server(text: String, server: Option<u8>) -> String {
    match server {
        Some(server) => format!("{text} from r{server}"),
        None => text,
    }
}

/// The opposite of [`with_server`]. `None` if the text names no server.
#[must_use]
pub fn split_server(text: &str) -> Option<(&str, u8)> {
    let (operation, server) = text.rsplit_once(" from r")?;
    Some((operation, server.parse().ok()?))
}

/// A name such as `r3` or `c12`.
#[derive(Clone, Copy)]
enum Numbered {
    Server(u8),
    Client(u8),
}

/// Parses the name of one node. `None` if no cluster can have that node.
fn numbered(word: &str) -> Option<Numbered> {
    let (prefix, digits) = word.split_at_checked(1)?;
    // `parse` would also accept a sign.
    if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let number = digits.parse().ok()?;
    match prefix {
        "r" if number < MACHINE_COUNT_MAX => Some(Numbered::Server(number)),
        "c" if number < CLIENT_COUNT_MAX => Some(Numbered::Client(number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: NodeNames = NodeNames { roles: &["leader"], ..NodeNames::of(3, 2) };

    #[test]
    fn own_names_take_precedence_over_built_in_words() {
        let names = NodeNames { aliases: &[("r0", "db"), ("r1", "peer"), ("r2", "n1")], ..NAMES };
        for (canonical, spelled) in
            [("r0", "db"), ("r1", "peer"), ("peer", "@peer"), ("n1", "@n1"), ("c0", "c0")]
        {
            assert_eq!(names.spell(&Selector::new(canonical)).word(), spelled);
            assert_eq!(names.canonical(&Selector::new(spelled)).word(), canonical);
        }
    }

    #[test]
    fn accepts_known_words_only() {
        let known =
            ["r0", "r6", "c99", "leader", "clients", "all", "n3", "busy-subject", "busy-r2"];
        for word in known {
            assert!(NAMES.is_word(&Selector::new(word)), "{word}");
        }
        let unknown =
            ["r32", "c100", "r", "r-1", "r+1", "primary", "", "ré", "n128", "busy-", "busy-x"];
        for word in unknown {
            assert!(!NAMES.is_word(&Selector::new(word)), "{word}");
        }
    }

    #[test]
    fn names_only_nodes_that_the_cluster_has() {
        let possible = |word: &str| NAMES.possible(&Selector::new(word)).unwrap();
        assert!(possible("r3").is_empty() && possible("c2").is_empty());
        assert_eq!(possible("c1"), NodeSet::only(NodeIndex::new(4)));
        assert_eq!(possible("leader"), NodeSet::first(3));
        assert_eq!(possible("busy-client").count(), 2);
        for node in possible("all").iter() {
            assert_eq!(NAMES.node(&NAMES.name(node)), Some(node));
        }
    }
}
