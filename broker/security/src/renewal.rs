//! Whether new certificates may replace those in use, by Kafka's rules (KIP-226, KIP-978).

use crate::settings::{SettingError, wrong};
use crate::tls::{KEYS, Loaded, TRUSTED};
use crate::{limits, principal};
use rustls::ClientConfig;
use rustls::pki_types::UnixTime;
use x509_parser::prelude::GeneralName;

impl<C> Loaded<C> {
    /// ACLs name the subject, and clients check the alternative names.
    pub(crate) fn check_names(&self, former: &Self) -> Result<(), SettingError> {
        let Some((former_subject, former_names)) = former.names() else { return Ok(()) };
        let (subject, names) = self.names().ok_or_else(|| wrong(KEYS, "the certificate cannot be removed"))?;
        if subject != former_subject && !former.settings.allows_other_subject {
            let problem = format!("the subject is {subject:?}, not {former_subject:?}; see ssl.allow.dn.changes");
            return Err(wrong(KEYS, problem));
        }
        match former_names.iter().find(|name| !names.contains(name) && !former.settings.allows_fewer_names) {
            Some(name) => Err(wrong(KEYS, format_args!("the certificate lacks {name}; see ssl.allow.san.changes"))),
            None => Ok(()),
        }
    }

    fn names(&self) -> Option<(String, Vec<String>)> {
        let own = self.chain.first()?;
        let certificate = limits::parse(own)?;
        let alternatives = certificate.subject_alternative_name().ok().flatten();
        Some((
            principal::subject(own)?,
            alternatives.iter().flat_map(|all| &all.value.general_names).map(shown).collect(),
        ))
    }
}

impl Loaded<ClientConfig> {
    /// Other nodes may still have the former stores, so each side must trust the other.
    pub(crate) fn check_trust(&self, former: &Self) -> Result<(), SettingError> {
        // The former certificate has expired, or only the other nodes know its authority.
        if former.trusts(former).is_err() {
            return Ok(());
        }
        former.trusts(self).map_err(|error| {
            wrong(KEYS, format_args!("the nodes would not trust it ({error}); add its authority to their stores first"))
        })?;
        self.trusts(former).and(self.trusts(self)).map_err(|error| {
            wrong(TRUSTED, format_args!("it lacks the authority of this node ({error}); change the certificate first"))
        })
    }

    fn trusts(&self, other: &Self) -> Result<(), rustls::Error> {
        let (own, others) = other.chain.split_first().ok_or(rustls::Error::NoCertificatesPresented)?;
        self.trust.as_ref().map_or(Ok(()), |trust| trust.check_server(own, others, UnixTime::now()))
    }
}

fn shown(name: &GeneralName<'_>) -> String {
    match name {
        GeneralName::DNSName(host) => format!("the name {host:?}"),
        GeneralName::IPAddress(bytes) => format!("the address {bytes:?}"),
        other => format!("the alternative name {:?}", other.to_string()),
    }
}
