//! Whether new certificates may replace those in use, by Kafka's rules (KIP-226, KIP-978).

use crate::settings::{SettingError, wrong};
use crate::tls::{self, KEYS, Loaded, TRUSTED};
use rustls::ClientConfig;
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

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
            Some(name) => {
                Err(wrong(KEYS, format_args!("the certificate lacks {}; see ssl.allow.san.changes", shown(name))))
            }
            None => Ok(()),
        }
    }

    fn names(&self) -> Option<(String, Vec<GeneralName>)> {
        let certificate = Certificate::from_der(self.chain.first()?).ok()?;
        let content = certificate.tbs_certificate();
        let alternatives = content.get_extension::<SubjectAltName>().ok().flatten();
        Some((content.subject().to_string(), alternatives.map(|(_, names)| names.0).unwrap_or_default()))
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
        self.roots.as_ref().map_or(Ok(()), |roots| tls::verify(&self.config, roots, &other.chain))
    }
}

fn shown(name: &GeneralName) -> String {
    match name {
        GeneralName::DnsName(host) => format!("the name {:?}", host.as_str()),
        GeneralName::IpAddress(bytes) => format!("the address {:?}", bytes.as_bytes()),
        _ => "an alternative name".to_owned(),
    }
}
