//! [`Access`]: the permission that can be checked before the body of a request is read.

use remex_model::auth::{Name, Need, Rules, Users, Verb};
use remex_model::{Error, ErrorCode, Key, KeyRange};
use remex_ops::Call;

/// What a caller must have at least, whatever its body is. The store still checks the keys of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Access {
    /// Not even credentials.
    Anyone,
    /// Valid credentials.
    User,
    /// A permission of any kind.
    AnyPermission,
    /// The permission to read some key.
    Read,
    /// The permission to write some key.
    Write,
    /// Both [`Access::Read`] and [`Access::Write`].
    ReadWrite,
    /// The permission `admin` for some key.
    Admin,
    /// The permission to read the [key in the head](crate::Protocol::key).
    ReadKey,
    /// The permission to write that key.
    WriteKey,
    /// The permission `admin` for all keys.
    AdminOfAll,
    /// The role root.
    Root,
}

impl Access {
    /// Checks the caller. `key` is the key in the head of the request, if that has a valid one.
    ///
    /// # Errors
    /// See [`Rules::authorize`].
    pub async fn check(
        self,
        users: &dyn Users,
        call: &Call,
        key: Option<Key>,
    ) -> Result<(), Error> {
        let all = KeyRange::all();
        let need = match (self, &key) {
            (Self::Anyone, _) => return Ok(()),
            (Self::User, _) => Need::User,
            (Self::Root, _) => Need::Root,
            (Self::AdminOfAll, _) => Need::Range(Verb::Admin, &all),
            (Self::ReadKey, Some(key)) => Need::Key(Verb::Read, key.as_bytes()),
            (Self::WriteKey, Some(key)) => Need::Key(Verb::Write, key.as_bytes()),
            _ => return self.check_for_some_key(users, call).await,
        };
        users.authorize(&call.context(), need).await.map(drop)
    }

    async fn check_for_some_key(self, users: &dyn Users, call: &Call) -> Result<(), Error> {
        let context = call.context();
        let identity = users.authorize(&context, Need::User).await?;
        let Some(name) = identity.user else { return Ok(()) };
        if identity.is_unrestricted || self.find_missing(&users.rules(), &name).is_none() {
            return Ok(());
        }
        // The permission may be new. A node catches up with the leader before each denial, so this check updates the rules.
        match users.authorize(&context, Need::Root).await {
            Err(error) if error.code == ErrorCode::Denied => {}
            result => return result.map(drop),
        }
        let Some(verb) = self.find_missing(&users.rules(), &name) else { return Ok(()) };
        let detail = format!("the user `{name}` has no {verb} permission for any key");
        Err(Error::new(ErrorCode::Denied, detail)
            .hint("to see the permissions of this user, run: remex auth whoami"))
    }

    /// Returns the name of a needed permission that the user has for no key.
    fn find_missing(self, rules: &Rules, name: &Name) -> Option<&'static str> {
        let lacks = |verb| match rules.users.get(name) {
            Some(user) => !rules.permissions(user).any(|(_, it)| it.verb.includes(verb)),
            None => true,
        };
        match self {
            Self::AnyPermission if lacks(Verb::Read) && lacks(Verb::Write) => Some("read or write"),
            Self::Read | Self::ReadKey | Self::ReadWrite if lacks(Verb::Read) => Some("read"),
            Self::Write | Self::WriteKey | Self::ReadWrite if lacks(Verb::Write) => Some("write"),
            Self::Admin if lacks(Verb::Admin) => Some("admin"),
            _ => None,
        }
    }
}
