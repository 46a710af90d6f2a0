//! Bookies in metadata: permanent identities (`/cookies/`) and bookies that can be reached now
//! (`/bookies/`), and the implementations of the ports of `ledger` and `bookie` that are based on
//! them.

mod cookie;
mod ledger_directory;
mod local_bookie;
mod pool;
mod registration;

#[cfg(test)]
mod tests;

pub use cookie::{CookieError, CookieRecord, check_cookie};
pub use ledger_directory::MetadataLedgers;
pub use local_bookie::LocalBookie;
pub use pool::RegisteredBookies;
pub use registration::{
    BOOKIES_PREFIX, BookieRecord, BookieRegistration, Lease, RegisteredBookie, RegistrationConfig,
};
