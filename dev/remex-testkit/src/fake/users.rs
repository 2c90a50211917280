//! The users of the fake node. It accepts one caller, and has no passwords or roles.

use std::sync::Arc;

use remex_model::auth::{Identity, Name, Need, PasswordHash, Rules, Secret, Users};
use remex_model::{Caller, Context, Error, ResultFuture};

use super::Fake;

/// Implements the methods that must not be called.
macro_rules! never_called {
    ($(fn $name:ident $(<$a:lifetime>)? ($($argument:ty),*) -> $result:ty;)*) => {$(
        fn $name $(<$a>)? (& $($a)? self, $(_: $argument),*) -> $result {
            unreachable!(stringify!($name))
        }
    )*};
}

impl Users for Fake {
    fn is_enabled(&self) -> bool {
        true
    }

    fn authorize<'a>(
        &'a self,
        context: &'a Context<'a>,
        _: Need<'a>,
    ) -> ResultFuture<'a, Identity> {
        let identity = Identity { user: None, user_id: 1, is_unrestricted: false };
        let identity = (Some(context.caller) == self.state().only_caller).then_some(identity);
        Box::pin(async move { identity.ok_or_else(|| context.caller.unauthenticated()) })
    }

    never_called! {
        fn rules() -> Arc<Rules>;
        fn authorize_current<'a>(&'a Context<'a>, Need<'a>) -> ResultFuture<'a, Identity>;
        fn hash_password<'a>(&'a Context<'a>, Secret) -> ResultFuture<'a, PasswordHash>;
        fn check_password<'a>(&'a Context<'a>, Name, Secret) -> ResultFuture<'a, Caller>;
        fn check_recovery<'a>(&'a Context<'a>) -> ResultFuture<'a, Caller>;
        fn new_token() -> Result<Secret, Error>;
    }
}
