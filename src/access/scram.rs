//! The server's side of SCRAM (RFC 5802), without channel binding. Pure.

use std::ops::RangeInclusive;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::{digest, hmac};
use serde::{Deserialize, Serialize};

use super::credentials::LoginError;
use super::principal::Principal;

pub const ITERATIONS: RangeInclusive<i32> = 4096..=16_384;

/// A variant of SCRAM, with its number in Kafka's protocol.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hash {
    Sha256 = 1,
    Sha512 = 2,
}

impl Hash {
    const fn algorithm(self) -> hmac::Algorithm {
        match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        }
    }

    pub fn bytes(self) -> usize {
        self.algorithm().digest_algorithm().output_len()
    }

    fn digest(self, data: &[u8]) -> Vec<u8> {
        digest::digest(self.algorithm().digest_algorithm(), data).as_ref().to_vec()
    }

    fn sign(self, key: &[u8], text: &str) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.algorithm(), key), text.as_bytes()).as_ref().to_vec()
    }
}

/// The stored form of a password. It is not enough to log in.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verifier {
    pub hash: Hash,
    pub iterations: i32,
    salt: Vec<u8>,
    stored_key: Vec<u8>,
    server_key: Vec<u8>,
}

impl Verifier {
    pub fn new(hash: Hash, iterations: i32, salt: &[u8], salted_password: &[u8]) -> Self {
        let stored_key = hash.digest(&hash.sign(salted_password, "Client Key"));
        Self {
            hash,
            iterations,
            salt: salt.to_vec(),
            stored_key,
            server_key: hash.sign(salted_password, "Server Key"),
        }
    }

    /// Returns one that no password matches, so that an unknown user fails as a wrong password does.
    pub fn decoy(hash: Hash, user: &str, secret: &[u8]) -> Self {
        Self {
            hash,
            iterations: *ITERATIONS.start(),
            salt: hash.sign(secret, user),
            stored_key: Vec::new(),
            server_key: Vec::new(),
        }
    }
}

/// An exchange after the client's first message.
pub struct Challenge {
    /// The server's first message.
    pub message: String,
    pub verifier: Verifier,
    user: String,
    /// The client's first message in its two parts.
    header: String,
    bare: String,
    nonce: String,
}

fn malformed() -> LoginError {
    LoginError("a malformed SCRAM message".to_owned())
}

impl Challenge {
    /// Answers `n,[a=user],n=user,r=nonce`.
    pub fn new(
        first: &str,
        random: &[u8],
        verifier_of: &dyn Fn(&str) -> Verifier,
    ) -> Result<Self, LoginError> {
        let parts: Vec<_> = first.splitn(5, ',').collect();
        let ["n" | "y", acts_as, user, nonce, ..] = parts[..] else { return Err(malformed()) };
        let (user, nonce) =
            user.strip_prefix("n=").zip(nonce.strip_prefix("r=")).ok_or_else(malformed)?;
        if !acts_as.is_empty() && acts_as.strip_prefix("a=") != Some(user) {
            return Err(LoginError("a user cannot act as another".to_owned()));
        }
        let user = user.replace("=2C", ",").replace("=3D", "=");
        let (verifier, nonce) = (verifier_of(&user), format!("{nonce}{}", BASE64.encode(random)));
        let message =
            format!("r={nonce},s={},i={}", BASE64.encode(&verifier.salt), verifier.iterations);
        let (header, bare) = first.split_at("n,,".len() + acts_as.len());
        Ok(Self {
            message,
            verifier,
            user,
            header: header.to_owned(),
            bare: bare.to_owned(),
            nonce,
        })
    }

    /// Checks `c=header,r=nonce,p=proof`. Returns the user and the server's last message.
    pub fn finish(&self, last: &str) -> Result<(Principal, String), LoginError> {
        let (signed, proof) = last.rsplit_once(",p=").ok_or_else(malformed)?;
        let proof = BASE64.decode(proof).map_err(|_| malformed())?;
        let rest = signed.strip_prefix(&format!("c={},r=", BASE64.encode(&self.header)));
        // Before 2.6.1, librdkafka puts its own part of the nonce in front once more.
        rest.and_then(|rest| rest.split(',').next())
            .filter(|nonce| nonce.ends_with(&self.nonce))
            .ok_or_else(malformed)?;
        let Verifier { hash, stored_key, server_key, .. } = &self.verifier;
        let all = format!("{},{},{signed}", self.bare, self.message);
        let key: Vec<_> =
            hash.sign(stored_key, &all).iter().zip(proof).map(|(one, other)| one ^ other).collect();
        if hash.digest(&key) != *stored_key {
            return Err(LoginError(format!("unknown name or wrong password of {:?}", self.user)));
        }
        Ok((
            Principal::new(&self.user, None),
            format!("v={}", BASE64.encode(hash.sign(server_key, &all))),
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_of_rfc_7677_logs_in_once() {
        let (salt, mut salted) = (BASE64.decode("W22ZaJ0SNY7soEsUEjb6gQ==").unwrap(), [0; 32]);
        ring::pbkdf2::derive(
            ring::pbkdf2::PBKDF2_HMAC_SHA256,
            4096.try_into().unwrap(),
            &salt,
            b"pencil",
            &mut salted,
        );
        let begin = |first| {
            Challenge::new(first, b"new", &|_| Verifier::new(Hash::Sha256, 4096, &salt, &salted))
        };
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
        let last = format!("c=biws,r={nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=");
        let mut challenge = begin("n,,n=user,r=rOprNGfwEbeRWgbNEkqO").unwrap();
        assert!(challenge.finish(&last).is_err(), "a recorded exchange is accepted");
        (challenge.message, challenge.nonce) =
            (challenge.message.replace(&challenge.nonce, nonce), nonce.to_owned());
        let (user, answer) = challenge.finish(&last).unwrap();
        assert_eq!(
            (user.role(), &*answer),
            ("user", "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
        );
        assert!(challenge.finish(&last.replace("dHzb", "dHzc")).is_err());
        challenge.verifier = Verifier::decoy(Hash::Sha256, "user", b"secret");
        assert!(challenge.finish(&format!("c=biws,r={nonce},p=")).is_err());
        for first in
            ["", "n,,", "p=tls-unique,,n=user,r=1", "n,a=admin,n=user,r=1", "n,,m=1,n=user,r=1"]
        {
            assert!(begin(first).is_err(), "{first}");
        }
    }
}
