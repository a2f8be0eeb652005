//! Metrics for the validity of this process's certificates. They are read from the files in use at every scrape, so a reloaded file shows
//! up at once.

use std::path::Path;
use std::sync::Arc;

use flamelake_rpc::tls::{CertificateKind, CertificateValidity, ListenerTlsAcceptor, PeerTlsConnector};
use flamelake_runtime::metrics::{Metric as _, register_metrics_collector};
use prometheus::core::{Collector, Desc};
use prometheus::proto::MetricFamily;
use prometheus::{IntGaugeVec, Registry};

use crate::config::ServerSettings;
use crate::tls::Tls;

type Validities = Vec<(CertificateKind, CertificateValidity)>;

struct Certificates {
    /// The TLS state of each port, with the value that its metrics have in the label `file`, such as `tls-http`.
    /// `flamelake_reloaded_file_good` uses the same values.
    ports: Vec<(&'static str, Arc<ListenerTlsAcceptor>)>,
    peers: Option<Arc<PeerTlsConnector>>,
    /// The certificates for etcd, the bucket and the sign-on provider: the value of the metric label `file`, the path and the use.
    clients: Vec<(&'static str, String, CertificateKind)>,
    start: IntGaugeVec,
    expiry: IntGaugeVec,
}

/// Registers the validity of every certificate that this process presents or trusts. Without TLS, the metrics have no series.
pub(crate) fn register(settings: &ServerSettings, tls: &Tls, registry: &Registry) {
    let certificates = Certificates {
        ports: tls.ports_with_files(),
        peers: tls.connector_with_files(),
        clients: list_client_files(settings),
        start: IntGaugeVec::named(
            "flamelake_certificate_start_timestamp_seconds",
            "From when the certificate of flamelake_certificate_expiry_timestamp_seconds is valid, in Unix seconds.",
            &["file", "use"],
        ),
        expiry: IntGaugeVec::named(
            "flamelake_certificate_expiry_timestamp_seconds",
            "The earliest expiry in a certificate chain (use=certificate), or the latest in a file of CA certificates (use=authorities), in Unix seconds.",
            &["file", "use"],
        ),
    };
    register_metrics_collector(registry, Box::new(certificates));
}

fn list_client_files(settings: &ServerSettings) -> Vec<(&'static str, String, CertificateKind)> {
    let etcd = &settings.ring.etcd;
    vec![
        ("tls-etcd", etcd.tls_cert_path.clone(), CertificateKind::Own),
        ("tls-etcd", etcd.tls_ca_path.clone(), CertificateKind::Authorities),
        ("tls-bucket", settings.storage.s3.tls_ca_path.clone(), CertificateKind::Authorities),
        ("tls-sign-on", settings.sign_on.tls_ca_path.clone(), CertificateKind::Authorities),
    ]
}

impl Certificates {
    fn current(&self) -> Vec<(&'static str, Validities)> {
        let ports = self.ports.iter().map(|(name, port)| (*name, port.certificate_validity_periods()));
        let peers = self.peers.iter().map(|peers| ("tls-peers", peers.certificate_validity_periods()));
        // Errors are ignored here, because the client that uses a file reports them.
        let clients = self.clients.iter().filter_map(|(name, path, used_as)| {
            let validity = CertificateValidity::from_file(Path::new(path), *used_as).ok()??;
            Some((*name, vec![(*used_as, validity)]))
        });
        ports.chain(peers).chain(clients).collect()
    }
}

impl Collector for Certificates {
    fn desc(&self) -> Vec<&Desc> {
        self.start.desc().into_iter().chain(self.expiry.desc()).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        for (file, validities) in self.current() {
            for (used_as, validity) in validities {
                let used_as = match used_as {
                    CertificateKind::Own => "certificate",
                    CertificateKind::Authorities => "authorities",
                };
                self.start.with_label_values(&[file, used_as]).set(validity.from);
                self.expiry.with_label_values(&[file, used_as]).set(validity.until);
            }
        }
        self.start.collect().into_iter().chain(self.expiry.collect()).collect()
    }
}
