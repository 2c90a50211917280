//! Limits that all users share, such as the number of sessions.

use remex_model::auth::Identity;

/// One of this many places of a pool is reserved for the role root.
const ROOT_PART: usize = 100;

/// The use of a shared limit.
#[derive(Clone, Copy, Debug)]
pub struct Pool {
    max: usize,
    used: usize,
}

impl Pool {
    /// Describes a limit of `max` places, of which all users together have `used`.
    pub fn new(max: usize, used: usize) -> Self {
        Self { max, used }
    }

    /// Returns whether only the places of root are left.
    pub fn is_full_for_users(self) -> bool {
        self.used >= self.max - self.max / ROOT_PART
    }

    /// Checks that a user with `own` places may take another one. A user can have four fifths of the places that the
    /// others leave free, so several greedy users still leave some. Call this only while users are enabled.
    ///
    /// # Errors
    /// Returns the cause of the refusal. `places` names them, for example "sessions of the cluster".
    pub fn check_share(self, identity: &Identity, own: usize, places: &str) -> Result<(), String> {
        if identity.user.is_none() && identity.is_unrestricted {
            return Ok(());
        }
        let for_root = if identity.is_unrestricted { 0 } else { self.max / ROOT_PART };
        let available = (self.max - for_root).saturating_sub(self.used.saturating_sub(own));
        if own < (available - available.div_ceil(5)).max(available.min(1)) {
            return Ok(());
        }
        let max = self.max;
        let holder = match &identity.user {
            Some(user) => format!("the user `{user}` has"),
            // etcd's API lets them open a stream, and refuses only its watches.
            None => "clients without credentials have".to_owned(),
        };
        Err(format!(
            "{holder} {own} of the {max} {places}, and the rest is in use or reserved \
             for other users"
        ))
    }
}

#[cfg(test)]
mod tests {
    use remex_model::auth::Name;

    use super::*;

    /// Returns how many places each user gets if one after the other takes all that it can.
    fn taken<const N: usize>(max: usize, are_root: [bool; N]) -> [usize; N] {
        let mut used = 0;
        are_root.map(|is_unrestricted| {
            let identity = Identity { user: Some(Name::ROOT), user_id: 1, is_unrestricted };
            let is_allowed =
                |own| Pool::new(max, used + own).check_share(&identity, own, "places").is_ok();
            let own = (0..=max).take_while(|own| is_allowed(*own)).count();
            used += own;
            own
        })
    }

    #[test]
    fn each_user_leaves_a_fifth_to_the_others() {
        assert_eq!(taken(10_000, [false; 4]), [7920, 1584, 316, 64]);
        assert_eq!(taken(10_000, [true, false]), [8000, 1520]);
        assert_eq!(taken(2, [false; 3]), [1, 1, 0]);
    }

    #[test]
    fn clients_without_credentials_have_the_share_of_one_user() {
        let identity = Identity { user: None, user_id: 0, is_unrestricted: false };
        let is_allowed = |own| Pool::new(10_000, own).check_share(&identity, own, "places").is_ok();
        assert_eq!([7919, 7920].map(is_allowed), [true, false]);
    }

    #[test]
    fn root_gets_places_after_the_other_users_have_taken_all_theirs() {
        let mut are_root = [false; 10];
        are_root[9] = true;
        assert_eq!(taken(10_000, are_root)[8..], [0, 80]);
    }
}
