//! Why a store could not be read.

/// Each message is one line, and contains neither a password nor a row.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The server does not speak the protocol that was recognized, as when memcached is taken for Redis.
    #[error("the server speaks another protocol")]
    OtherServer,
    #[error("the connection failed: {0}")]
    Connection(#[from] std::io::Error),
    #[error("the server sent a malformed response")]
    Malformed,
    #[error("the server requires TLS")]
    RequiresTls,
    #[error("the server requires an authentication method that is not supported")]
    AuthenticationMethod,
    #[error("the server accepted none of the known passwords for {}", .users.join(" or ").escape_debug())]
    Login { users: Vec<String> },
    #[error("the server is part of a cluster, so it has only some of the keys")]
    Cluster,
    /// `subject` is a table, a key or a list of them. `reason` is usually the server's own message.
    #[error("cannot read {}: {}", .subject.replace(char::is_control, " "), .reason.replace(char::is_control, " "))]
    Unreadable { subject: String, reason: String },
    #[error("the store contains more than {max_bytes} bytes")]
    TooLarge { max_bytes: u64 },
    #[error("cannot make a temporary copy of the database: {0}")]
    Copy(#[source] std::io::Error),
}

impl Error {
    pub(crate) fn unreadable(subject: &str, reason: impl ToString) -> Self {
        Self::Unreadable { subject: subject.to_owned(), reason: reason.to_string() }
    }

    pub(crate) fn login(users: impl IntoIterator<Item = impl ToString>) -> Self {
        Self::Login { users: crate::distinct(users.into_iter().map(|user| user.to_string())) }
    }
}

/// Converts the error of a parser. Its message is dropped, because it could quote a row.
pub(crate) fn malformed<E>(_: E) -> Error {
    Error::Malformed
}
