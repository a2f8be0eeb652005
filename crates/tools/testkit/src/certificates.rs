//! Certificate authorities and certificates for TLS tests. `openssl` generates them on demand, so the repository contains nothing that
//! expires.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::tools;

/// A certificate authority (CA). Dropping it deletes its files and those of the certificates it has issued.
#[derive(Debug)]
pub struct TestCertificateAuthority {
    openssl: PathBuf,
    folder: tempfile::TempDir,
}

/// The PEM files of a certificate for `localhost` and `127.0.0.1`, valid for both server and client authentication.
#[derive(Clone, Debug)]
pub struct CertificateFiles {
    /// Path of the certificate.
    pub certificate: PathBuf,
    /// Path of the private key.
    pub key: PathBuf,
}

impl TestCertificateAuthority {
    /// Creates a certificate authority. If `openssl` is not installed, reports the test as skipped and returns `None`.
    ///
    /// # Panics
    /// If `openssl` fails.
    pub fn new(test_name: &str) -> Option<Self> {
        let openssl = tools::find_program_or_skip_test(test_name, "openssl", &["version"])?;
        let folder = tempfile::Builder::new().prefix("flamelake-ca-").tempdir().expect("make a folder");
        let authority = Self { openssl, folder };
        authority.make("ca", "basicConstraints=critical,CA:TRUE\nkeyUsage=critical,keyCertSign,cRLSign", &[]);
        Some(authority)
    }

    /// Path of the CA certificate, which clients need in order to trust the certificates it issues.
    pub fn certificate_path(&self) -> PathBuf {
        self.file("ca", "pem")
    }

    /// Issues a certificate. Its files are named after `name` and replace those of an earlier certificate with that name.
    ///
    /// # Panics
    /// If `openssl` fails.
    pub fn issue_certificate(&self, name: &str) -> CertificateFiles {
        let extensions = "basicConstraints=critical,CA:FALSE\nkeyUsage=critical,digitalSignature\n\
            extendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=DNS:localhost,IP:127.0.0.1";
        let certificate = self.certificate_path();
        let key = self.file("ca", "key");
        self.make(name, extensions, &[Path::new("-CA"), &certificate, Path::new("-CAkey"), &key]);
        CertificateFiles { certificate: self.file(name, "pem"), key: self.file(name, "key") }
    }

    fn make(&self, name: &str, extensions: &str, signer: &[&Path]) {
        let config = self.file(name, "cnf");
        let text = format!(
            "[req]\ndistinguished_name=dn\nprompt=no\nx509_extensions=ext\n[dn]\nCN=flamelake test {name}\n[ext]\n{extensions}\n"
        );
        std::fs::write(&config, text).expect("write the request");
        let output = Command::new(&self.openssl)
            .args([
                "req",
                "-x509",
                "-newkey",
                "ec",
                "-pkeyopt",
                "ec_paramgen_curve:P-256",
                "-nodes",
                "-days",
                "2",
                "-config",
            ])
            .arg(&config)
            .arg("-keyout")
            .arg(self.file(name, "key"))
            .arg("-out")
            .arg(self.file(name, "pem"))
            .args(signer)
            .output()
            .expect("run openssl");
        assert!(output.status.success(), "openssl: {}", String::from_utf8_lossy(&output.stderr));
    }

    fn file(&self, name: &str, ending: &str) -> PathBuf {
        self.folder.path().join(format!("{name}.{ending}"))
    }
}
