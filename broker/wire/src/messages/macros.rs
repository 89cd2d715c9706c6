//! Generates `ApiKey`, `Request` and `Response` from the table of APIs.

/// The code for one cell of the table.
macro_rules! cell {
    (throttled $body:ident) => {
        Some(&mut $body.throttle_time_ms)
    };
    (free $body:ident) => {
        None
    };
    ((handler) $($rest:tt)*) => {
        None
    };
    ((code) $name:ident $response:ident $body:ident $error:ident) => {
        Some(Response::$name($response::default().with_error_code($error.code())))
    };
    ((error) $name:ident $response:ident $body:ident $error:ident) => {
        Some(Response::$name($response { error: $error, ..$response::default() }))
    };
    ((own) $name:ident $response:ident $body:ident $error:ident) => {
        Some(Response::$name($body.refused($error)))
    };
    (($module:ident::$function:ident) $name:ident $response:ident $body:ident $error:ident) => {
        Some(refusal::$module::$function($body, $error))
    };
}

/// Exports a message. One of the codec crate comes with the module of the structs inside it, and one of ours gets its codec.
/// `$header` is the version of its header before flexible versions.
macro_rules! export {
    (groups::$message:ident $header:literal) => {
        export! { ours groups::$message $header }
    };
    (transactions::$message:ident $header:literal) => {
        export! { ours transactions::$message $header }
    };
    (share::$message:ident $header:literal) => {
        export! { ours share::$message $header }
    };
    (share_state::$message:ident $header:literal) => {
        export! { ours share_state::$message $header }
    };
    (streams::$message:ident $header:literal) => {
        export! { ours streams::$message $header }
    };
    (ours $module:ident::$message:ident $header:literal) => {
        pub use $module::$message;
        ours::messages! { $message: header $header; }
    };
    ($module:ident::$message:ident $header:literal) => {
        pub use source::{$message, $module};
    };
}

macro_rules! apis {
    ($(
        $name:ident = $key:literal, $min:literal..=$max:literal, $on:ident, $route:ident $([$group:ident])?, $right:expr,
        $throttle:ident, $refusal:tt, $request_mod:ident::$request:ident, $response_mod:ident::$response:ident;
    )*) => {
        $(
            export! { $request_mod::$request 1 }
            export! { $response_mod::$response 0 }
            const _: () = {
                let (request, response) = (<$request as Message>::VERSIONS, <$response as Message>::VERSIONS);
                assert!(request.min <= $min && response.min <= $min && request.max >= $max && response.max >= $max);
            };
        )*

        /// The APIs in use, with Kafka's names and numbers.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
        #[repr(i16)]
        pub enum ApiKey {
            $($name = $key,)*
        }

        impl ApiKey {
            /// Every API in use, in the order of the numbers.
            pub const ALL: &'static [ApiKey] = &[$(ApiKey::$name,)*];

            /// The API with this number. `None` if it is not in use.
            #[must_use]
            pub const fn from_code(code: i16) -> Option<Self> {
                match code {
                    $($key => Some(ApiKey::$name),)*
                    _ => None,
                }
            }

            /// Kafka's name: `DescribeTopicPartitions`.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self {
                    $(ApiKey::$name => stringify!($name),)*
                }
            }

            /// The versions that can be decoded and encoded, request and response.
            #[must_use]
            pub const fn versions(self) -> ApiVersionRange {
                match self {
                    $(ApiKey::$name => ApiVersionRange { api_key: self, min: $min, max: $max },)*
                }
            }

            const fn listeners(self) -> Listeners {
                match self {
                    $(ApiKey::$name => Listeners::$on,)*
                }
            }

            const fn route(self) -> Route {
                match self {
                    $(ApiKey::$name => Route::$route,)*
                }
            }

            /// What its caller must be allowed to do.
            #[must_use]
            pub const fn right(self) -> Right {
                use {Operation::*, Right::*};
                match self {
                    $(ApiKey::$name => $right,)*
                }
            }

            /// The version of the header that precedes a request of `version`.
            fn request_header_version(self, version: i16) -> i16 {
                match self {
                    $(ApiKey::$name => <$request as Message>::header_version(version),)*
                }
            }

            /// The version of the response header. Always 0 for ApiVersions, so that any client can read it (KIP-511).
            pub(crate) fn response_header_version(self, version: i16) -> i16 {
                match self {
                    $(ApiKey::$name => <$response as Message>::header_version(version),)*
                }
            }
        }

        #[derive(PartialEq, Debug)]
        #[allow(clippy::large_enum_variant)]
        pub enum Request {
            $($name($request),)*
        }

        impl Request {
            /// A response that has nothing but `error`, in each place where the API has one. `None` if only the handler of the
            /// API can build it, because it depends on the version or has the controller's message.
            #[must_use]
            pub fn refused(&self, error: ErrorCode) -> Option<Response> {
                match self {
                    $(Request::$name(_body) => cell!($refusal $name $response _body error),)*
                }
            }

            /// The group that it is about, or the first of several.
            #[must_use]
            pub fn group(&self) -> Option<&broker_types::GroupId> {
                match self {
                    $($(Request::$name(body) => body.$group.group(),)?)*
                    _ => None,
                }
            }

            /// Takes the groups out of a request that has a list of them, unless they are kept. Returns a request for each.
            pub fn take_groups(&mut self, is_kept: &mut dyn FnMut(&broker_types::GroupId) -> bool) -> Vec<Request> {
                match self {
                    $($(Request::$name(body) => {
                        let taken = body.$group.take_unless(is_kept).into_iter();
                        let kept = body.$group.take_all();
                        let parts = taken.map(|one| {
                            let mut part = body.clone();
                            part.$group = one;
                            Request::$name(part)
                        });
                        let parts = parts.collect();
                        body.$group = kept;
                        parts
                    })?)*
                    _ => Vec::new(),
                }
            }

            #[must_use]
            pub fn api_key(&self) -> ApiKey {
                match self {
                    $(Request::$name(_) => ApiKey::$name,)*
                }
            }

            fn decode(api_key: ApiKey, from: &mut Reader, version: i16) -> Result<Self, String> {
                match api_key {
                    $(ApiKey::$name => <$request as Message>::read(from, version).map(Request::$name),)*
                }
            }
        }

        #[derive(PartialEq, Debug)]
        #[allow(clippy::large_enum_variant)]
        pub enum Response {
            $($name($response),)*
        }

        impl Response {
            /// Its `throttle_time_ms` (KIP-219). `None` for logins, and for the requests between nodes, which no quota limits.
            pub fn throttle_time_ms(&mut self) -> Option<&mut i32> {
                match self {
                    $(Response::$name(_body) => cell!($throttle _body),)*
                }
            }

            #[must_use]
            pub fn api_key(&self) -> ApiKey {
                match self {
                    $(Response::$name(_) => ApiKey::$name,)*
                }
            }

            fn decode(api_key: ApiKey, from: &mut Reader, version: i16) -> Result<Self, String> {
                match api_key {
                    $(ApiKey::$name => <$response as Message>::read(from, version).map(Response::$name),)*
                }
            }
        }

        // A derived `Clone` is inline, so each crate would compile it again for all messages.
        impl Clone for Request {
            fn clone(&self) -> Self {
                match self {
                    $(Request::$name(body) => Request::$name(body.clone()),)*
                }
            }
        }

        impl Clone for Response {
            fn clone(&self) -> Self {
                match self {
                    $(Response::$name(body) => Response::$name(body.clone()),)*
                }
            }
        }

        impl Body for Request {
            fn size(&self, version: i16) -> Result<Option<usize>, String> {
                match self {
                    $(Request::$name(body) => Body::size(body, version),)*
                }
            }

            fn write(&self, into: &mut bytes::BytesMut, version: i16) -> Result<(), String> {
                match self {
                    $(Request::$name(body) => Body::write(body, into, version),)*
                }
            }
        }

        impl Body for Response {
            fn size(&self, version: i16) -> Result<Option<usize>, String> {
                match self {
                    $(Response::$name(body) => Body::size(body, version),)*
                }
            }

            fn write(&self, into: &mut bytes::BytesMut, version: i16) -> Result<(), String> {
                match self {
                    $(Response::$name(body) => Body::write(body, into, version),)*
                }
            }
        }
    };
}
