//! The commands with which client libraries begin: `HELLO`, `AUTH` and `CLIENT`.

use std::time::Duration;

use metrics::counter;

use super::{Connection, VERSION};
use crate::resp::Reply;
use crate::syntax::lower;

/// The pause before the reply to a wrong password.
const WRONG_PASSWORD_PAUSE: Duration = Duration::from_millis(100);

const NO_PASSWORD: &str = "NOAUTH HELLO must be called with the client already authenticated, \
    otherwise the HELLO <proto> AUTH <user> <pass> option can be used";

/// Client libraries recognize this text of Redis, and continue without their password.
const NEEDLESS_PASSWORD: &str = "ERR AUTH <password> called without any password configured for \
    the default user. Are you sure your configuration is correct?";

/// The result of a login.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Login {
    Accepted,
    /// The client can try again, and executes nothing until then.
    Refused,
    /// The connection ends, or the next commands would be executed as another user.
    Ended,
}

/// All methods return whether the connection stays open.
impl Connection<'_> {
    pub(super) async fn hello(&mut self, arguments: &[&[u8]]) -> bool {
        let (protocol, mut options) = match arguments {
            [] => (self.protocol, arguments),
            [b"2", options @ ..] => (2, options),
            [b"3", options @ ..] => (3, options),
            _ => {
                self.error("NOPROTO unsupported protocol version");
                return true;
            }
        };
        while let Some((option, rest)) = options.split_first() {
            options = match (lower(option).as_str(), rest) {
                ("auth", [user, password, rest @ ..]) => match self.log_in(user, password).await {
                    Login::Accepted => rest,
                    login @ (Login::Refused | Login::Ended) => return login == Login::Refused,
                },
                ("setname", [_, rest @ ..]) => rest,
                (option, _) => {
                    self.error(&format!("ERR Syntax error in HELLO option '{option}'"));
                    return true;
                }
            };
        }
        if self.is_stranger() {
            self.error(NO_PASSWORD);
            return true;
        }
        self.protocol = protocol;
        self.reply_map(&[
            ("server", Reply::text("redis")),
            ("version", Reply::text(VERSION)),
            ("proto", Reply::Integer(protocol.into())),
            ("id", Reply::Integer(self.id)),
            ("mode", Reply::text("standalone")),
            ("role", Reply::text("master")),
            ("modules", Reply::Array(0)),
        ]);
        true
    }

    pub(super) async fn auth(&mut self, user: Option<&[u8]>, password: &[u8]) -> bool {
        if user.is_none() && !self.shared.passwords.is_required() {
            self.error(NEEDLESS_PASSWORD);
            return true;
        }
        let login = self.log_in(user.unwrap_or(b"default"), password).await;
        if login == Login::Accepted {
            self.ok();
        }
        login != Login::Ended
    }

    /// Replies only with an error.
    async fn log_in(&mut self, user: &[u8], password: &[u8]) -> Login {
        let passwords = &self.shared.passwords;
        if let Some(role) = passwords.role(user, password, self.ends.is_local()) {
            self.role = Some(role);
            return Login::Accepted;
        }
        counter!("vsr_kv_wrong_passwords_total").increment(1);
        tokio::time::sleep(WRONG_PASSWORD_PAUSE).await;
        self.error("WRONGPASS invalid username-password pair or user is disabled.");
        if self.is_stranger() { Login::Refused } else { Login::Ended }
    }

    pub(super) fn client(&mut self, name: &str) -> bool {
        match name {
            "setinfo" | "setname" => self.ok(),
            "id" => self.reply(Reply::Integer(self.id)),
            _ => self.error(&format!("ERR unknown subcommand '{name}'")),
        }
        // A client that sends this expects no more replies.
        name != "reply"
    }
}
