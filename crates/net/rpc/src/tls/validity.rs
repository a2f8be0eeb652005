//! Reads the validity periods of certificates, so that operators can be warned before they expire.
//!
//! The parser walks the DER encoding only as far as the two times. rustls has already validated everything else.

use asn1::{Tlv, UtcTime, X509GeneralizedTime};
use jiff::civil::{DateTime, datetime};

use super::files::{Pem, TlsError};

/// The purpose of a certificate file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CertificateKind {
    /// The certificate chain that this process presents when it accepts or opens a connection. The validity period of the file is that of
    /// the certificate in the chain that expires first.
    Own,
    /// The trusted CA certificates. The file counts as valid until all certificates in it have expired.
    Authorities,
}

/// The validity period of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertificateValidity {
    /// When the certificate becomes valid, in Unix seconds.
    pub from: i64,
    /// When the certificate expires, in Unix seconds.
    pub until: i64,
}

impl CertificateValidity {
    /// Reads the validity of a PEM file's certificates. Returns `None` if their times cannot be parsed.
    pub fn from_file(path: &std::path::Path, used_as: CertificateKind) -> Result<Option<Self>, TlsError> {
        Self::from_pem(&Pem::read(path)?, used_as)
    }

    pub(super) fn from_pem(pem: &Pem, used_as: CertificateKind) -> Result<Option<Self>, TlsError> {
        let certificates = pem.certificates()?;
        let all = certificates.iter().filter_map(|certificate| parse_der(certificate));
        Ok(match used_as {
            CertificateKind::Own => all.min_by_key(|validity| validity.until),
            CertificateKind::Authorities => all.max_by_key(|validity| validity.until),
        })
    }
}

/// A certificate is a sequence whose first element is a sequence of version, serial number, algorithm, issuer and validity (RFC 5280,
/// section 4.1).
fn parse_der(certificate: &[u8]) -> Option<CertificateValidity> {
    let certificate = elements(certificate).next()?;
    let to_be_signed = elements(certificate.data()).next()?;
    // Skip the version field if it is present. X.509 v1 certificates do not have it.
    let mut fields = elements(to_be_signed.data()).skip_while(|field| field.tag() == asn1::explicit_tag(0));
    let validity = fields.nth(3)?;
    let mut times = elements(validity.data());
    let from = unix_seconds(&times.next()?)?;
    let until = unix_seconds(&times.next()?)?;
    Some(CertificateValidity { from, until })
}

/// Iterates over consecutive DER elements, up to the first malformed one.
fn elements(mut bytes: &[u8]) -> impl Iterator<Item = Tlv<'_>> {
    std::iter::from_fn(move || {
        let (element, rest) = asn1::strip_tlv(bytes).ok()?;
        bytes = rest;
        Some(element)
    })
}

/// Converts a DER time. Years up to 2049 are encoded as `UtcTime`, and later ones as `GeneralizedTime`.
fn unix_seconds(element: &Tlv<'_>) -> Option<i64> {
    let time = match element.parse::<UtcTime>() {
        Ok(time) => time.as_datetime().clone(),
        Err(_) => element.parse::<X509GeneralizedTime>().ok()?.as_datetime().clone(),
    };
    let [month, day, hour, minute, second] =
        [time.month(), time.day(), time.hour(), time.minute(), time.second()].map(u8::cast_signed);
    DateTime::new(time.year().cast_signed(), month, day, hour, minute, second, 0).ok().map(seconds_since_1970)
}

/// A certificate that never expires has the date 9999-12-31, which `jiff::Timestamp` cannot hold.
fn seconds_since_1970(utc: DateTime) -> i64 {
    utc.duration_since(datetime(1970, 1, 1, 0, 0, 0, 0)).as_secs()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use flamelake_testkit::certificates::TestCertificateAuthority;
    use proptest::prelude::*;

    use super::*;

    const SEQUENCE: u8 = 0x30;
    const INTEGER: u8 = 0x02;
    const UTC_TIME: u8 = 0x17;
    const GENERALIZED_TIME: u8 = 0x18;

    fn time_of(tag: u8, text: &str) -> Option<i64> {
        let bytes = [&[tag, text.len() as u8], text.as_bytes()].concat();
        let element = elements(&bytes).next()?;
        unix_seconds(&element)
    }

    #[test]
    fn times_are_read_as_rfc_5280_writes_them() {
        assert_eq!(time_of(UTC_TIME, "700101000000Z"), Some(0));
        assert_eq!(time_of(UTC_TIME, "261128203000Z"), Some(1_795_897_800));
        assert_eq!(time_of(UTC_TIME, "491231235959Z"), Some(2_524_607_999));
        assert_eq!(time_of(UTC_TIME, "500101000000Z"), Some(-631_152_000));
        assert_eq!(time_of(GENERALIZED_TIME, "20500101000000Z"), Some(2_524_608_000));
        for wrong in ["", "Z", "2611282030Z", "261128203000", "26112820300xZ", "261328203000Z", "261128250000Z"] {
            assert_eq!(time_of(UTC_TIME, wrong), None, "{wrong}");
        }
        assert_eq!(time_of(INTEGER, "261128203000Z"), None);
    }

    /// Returns the date that openssl reports for the file, in Unix seconds.
    fn openssl_date(file: &std::path::Path, which: &str) -> i64 {
        let output = Command::new("openssl").args(["x509", "-noout", which, "-in"]).arg(file).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let (_, date) = text.trim().split_once('=').unwrap();
        seconds_since_1970(DateTime::strptime("%b %e %H:%M:%S %Y GMT", date).unwrap())
    }

    #[test]
    fn real_certificates_hold_as_long_as_openssl_says() {
        let Some(authority) = TestCertificateAuthority::new("real_certificates_hold") else { return };
        let own = authority.issue_certificate("own");
        for (file, used_as) in
            [(own.certificate, CertificateKind::Own), (authority.certificate_path(), CertificateKind::Authorities)]
        {
            let validity = CertificateValidity::from_file(&file, used_as).unwrap().unwrap();
            assert_eq!(
                (validity.from, validity.until),
                (openssl_date(&file, "-startdate"), openssl_date(&file, "-enddate"))
            );
        }
        assert!(CertificateValidity::from_file(&own.key, CertificateKind::Own).is_err(), "a key is no certificate");
    }

    proptest! {
        #[test]
        fn no_bytes_make_it_panic(bytes in proptest::collection::vec(any::<u8>(), 0..200)) {
            let _ = parse_der(&bytes);
            let _ = parse_der(&[&[SEQUENCE, 0x82, 0, bytes.len() as u8][..], &bytes].concat());
        }
    }
}
