//! The RPC methods of `debuginfo.v1alpha1.DebuginfoService` (docs/compatibility/wire.md#debug-information-uploads).

use flamelake_api::debuginfo::v1alpha1 as v1;
use flamelake_rpc::{MethodIdempotence, RpcRouter};

use crate::DebugInfoUploads;

const MESSAGE_BYTES_MAX: usize = 5 << 20;

macro_rules! method {
    ($name:literal) => {
        concat!("/debuginfo.v1alpha1.DebuginfoService/", $name)
    };
}

impl DebugInfoUploads {
    /// The methods on the public port.
    pub fn rpc_routes(&self) -> RpcRouter {
        let should = self.clone();
        let finished = self.clone();
        let list = self.clone();
        let delete = self.clone();
        let router = RpcRouter::new()
            .with_unary_method(method!("ShouldInitiateUpload"), MethodIdempotence::No, move |context, request| {
                let uploads = should.clone();
                async move {
                    uploads.should_initiate(context.tenants.require_single_tenant("debug information")?, request).await
                }
            })
            .with_unary_method(
                method!("UploadFinished"),
                MethodIdempotence::No,
                move |context, request: v1::UploadFinishedRequest| {
                    let uploads = finished.clone();
                    async move {
                        uploads
                            .finish(context.tenants.require_single_tenant("debug information")?, &request.gnu_build_id)
                            .await
                    }
                },
            )
            .with_unary_method(
                method!("ListDebuginfo"),
                MethodIdempotence::Yes,
                move |context, _: v1::ListDebuginfoRequest| {
                    let uploads = list.clone();
                    async move { uploads.list(context.tenants.require_single_tenant("debug information")?).await }
                },
            )
            .with_unary_method(
                method!("DeleteDebuginfo"),
                MethodIdempotence::No,
                move |context, request: v1::DeleteDebuginfoRequest| {
                    let uploads = delete.clone();
                    async move {
                        uploads
                            .delete(context.tenants.require_single_tenant("debug information")?, &request.gnu_build_id)
                            .await
                    }
                },
            );
        [
            method!("ShouldInitiateUpload"),
            method!("UploadFinished"),
            method!("ListDebuginfo"),
            method!("DeleteDebuginfo"),
        ]
        .into_iter()
        .fold(router, |router, path| router.with_body_size_limit(path, MESSAGE_BYTES_MAX))
    }
}
