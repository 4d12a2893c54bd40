//! Implements tonic's server traits in a form that compiles quickly.
//!
//! Their methods have lifetime bounds, under which the compiler caches few proofs of `Send`. With `#[tonic::async_trait]` it examines
//! every type of a node again for each service, which takes minutes. Here each body is moved to a function without bounds.

pub use macro_rules_attribute::apply;

/// Write `#[apply(grpc_service)]` in place of `#[tonic::async_trait]`.
#[macro_export]
macro_rules! grpc_service {
    (impl $($service:ident)::+ for $server:ty { $($items:tt)* }) => {
        impl $($service)::+ for $server {
            grpc_service! { [$($service)::+, $server] $($items)* }
        }
    };
    (
        [$service:path, $server:ty]
        $(#[$attribute:meta])*
        async fn $name:ident(&$this:ident, $argument:tt: $request:ty $(,)?) -> $result:ty $body:block
        $($rest:tt)*
    ) => {
        $(#[$attribute])*
        fn $name<'server: 'call, 'call>(
            &'server self,
            request: $request,
        ) -> futures::future::BoxFuture<'call, $result> {
            trait Unbounded: $service {
                fn method_body(&self, request: $request) -> futures::future::BoxFuture<'_, $result>;
            }
            impl Unbounded for $server {
                fn method_body(&$this, request: $request) -> futures::future::BoxFuture<'_, $result> {
                    Box::pin(async move {
                        // The whole request lives as long as the call, as in an `async fn`.
                        let moved = request;
                        let $argument = moved;
                        let result: $result = $body;
                        result
                    })
                }
            }
            self.method_body(request)
        }
        grpc_service! { [$service, $server] $($rest)* }
    };
    ($context:tt type $name:ident = $stream:ty; $($rest:tt)*) => {
        type $name = $stream;
        grpc_service! { $context $($rest)* }
    };
    ($context:tt) => {};
}

pub use grpc_service;
