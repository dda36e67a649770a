//! MIT's GSSAPI library (RFC 2744), loaded at run time. Its handles are freed when they are dropped.

#![expect(
    unsafe_code,
    reason = "bindings that link the library would keep the binary from starting without it"
)]

use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ptr::{null, null_mut};
use std::sync::LazyLock;
use std::{fmt, slice};

use crate::KerberosError;

const FILE: &str = "libgssapi_krb5.so.2";

const KERBEROS: Oid = Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02");
const PRINCIPAL_NAME: Oid = Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01");
const SERVICE_AT_HOST: Oid = Oid::new(b"\x2a\x86\x48\x86\xf7\x12\x01\x02\x01\x04");

/// Bits of a major status.
const CONTINUE_NEEDED: u32 = 1;
const ERRORS: u32 = 0xffff_0000;

/// Mutual authentication, messages in sequence, and signatures.
const CLIENT_FLAGS: u32 = 2 | 8 | 32;

type Handle = *mut c_void;

#[repr(C)]
struct Oid {
    length: u32,
    elements: *const u8,
}

impl Oid {
    const fn new(bytes: &'static [u8]) -> Self {
        Self { length: bytes.len() as u32, elements: bytes.as_ptr() }
    }
}

#[repr(C)]
struct OidSet {
    count: usize,
    elements: *const Oid,
}

#[repr(C)]
struct Buffer {
    length: usize,
    value: *const u8,
}

impl Buffer {
    /// The library only reads it, during one call.
    const fn of(bytes: &[u8]) -> Self {
        Self { length: bytes.len(), value: bytes.as_ptr() }
    }
}

#[repr(C)]
struct Store {
    count: u32,
    /// Keys with their values.
    elements: *const [*const c_char; 2],
}

macro_rules! functions {
    ($($name:ident($($argument:ty),*) $(-> $result:ty)?;)+) => {
        struct Library {
            $($name: unsafe extern "C" fn($($argument),*) $(-> $result)?,)+
            _file: libloading::Library,
        }

        impl Library {
            fn load() -> Result<Self, libloading::Error> {
                // SAFETY: the library's initialisers ask nothing of the process, each type is that of its C header, and the functions
                // live as long as `_file`.
                unsafe {
                    let file = libloading::Library::new(FILE)?;
                    Ok(Self { $($name: *file.get(stringify!($name))?,)+ _file: file })
                }
            }
        }
    };
}

functions! {
    gss_import_name(*mut u32, *const Buffer, *const Oid, *mut Handle) -> u32;
    gss_display_name(*mut u32, Handle, *mut Buffer, *mut Handle) -> u32;
    gss_display_status(*mut u32, u32, c_int, *const Oid, *mut u32, *mut Buffer) -> u32;
    gss_acquire_cred_from(*mut u32, Handle, u32, *const OidSet, c_int, *const Store, *mut Handle, *mut Handle, *mut u32) -> u32;
    gss_init_sec_context(
        *mut u32, Handle, *mut Handle, Handle, *const Oid, u32, u32, Handle, *const Buffer, *mut Handle, *mut Buffer, *mut u32, *mut u32
    ) -> u32;
    gss_accept_sec_context(
        *mut u32, *mut Handle, Handle, *const Buffer, Handle, *mut Handle, *mut Handle, *mut Buffer, *mut u32, *mut u32, *mut Handle
    ) -> u32;
    gss_inquire_context(*mut u32, Handle, *mut Handle, *mut Handle, *mut u32, *mut Handle, *mut u32, *mut c_int, *mut c_int) -> u32;
    gss_wrap(*mut u32, Handle, c_int, u32, *const Buffer, *mut c_int, *mut Buffer) -> u32;
    gss_unwrap(*mut u32, Handle, *const Buffer, *mut Buffer, *mut c_int, *mut u32) -> u32;
    gss_release_buffer(*mut u32, *mut Buffer) -> u32;
    gss_release_name(*mut u32, *mut Handle) -> u32;
    gss_release_cred(*mut u32, *mut Handle) -> u32;
    gss_delete_sec_context(*mut u32, *mut Handle, *mut Buffer) -> u32;
    krb5_init_context(*mut Handle) -> i32;
    krb5_get_default_realm(Handle, *mut *mut c_char) -> i32;
    krb5_free_default_realm(Handle, *mut c_char);
    krb5_free_context(Handle);
}

fn library() -> Result<&'static Library, KerberosError> {
    static LIBRARY: LazyLock<Result<Library, libloading::Error>> = LazyLock::new(Library::load);
    LIBRARY.as_ref().map_err(|error| {
        KerberosError(format!(
            "Kerberos requires MIT's {FILE} ({error}): install the package libgssapi-krb5-2 or krb5-libs"
        ))
    })
}

impl Library {
    /// Makes a call with a place for the minor status, and an empty buffer that the library may fill. Returns its bytes, and whether
    /// more calls must follow.
    fn call(
        &self,
        what: &str,
        call: impl FnOnce(*mut u32, *mut Buffer) -> u32,
    ) -> Result<(Vec<u8>, bool), KerberosError> {
        let (mut minor, mut output) = (0, Buffer { length: 0, value: null() });
        let major = call(&raw mut minor, &raw mut output);
        let bytes = self.take(output);
        if major & ERRORS == 0 {
            return Ok((bytes, major & CONTINUE_NEEDED != 0));
        }
        let (status, kind) = if minor == 0 { (major, 1) } else { (minor, 2) };
        let mut text = Buffer { length: 0, value: null() };
        // SAFETY: all pointers are to locals, and a mechanism is optional.
        unsafe { (self.gss_display_status)(&mut 0, status, kind, null(), &mut 0, &raw mut text) };
        Err(KerberosError(format!("{what}: {}", String::from_utf8_lossy(&self.take(text)))))
    }

    /// The bytes of a buffer that is empty or that the library has filled.
    fn take(&self, mut buffer: Buffer) -> Vec<u8> {
        if buffer.value.is_null() {
            return Vec::new();
        }
        // SAFETY: the library has allocated so many bytes, which are copied before it frees them.
        unsafe {
            let bytes = slice::from_raw_parts(buffer.value, buffer.length).to_vec();
            (self.gss_release_buffer)(&mut 0, &raw mut buffer);
            bytes
        }
    }
}

/// A handle of the library, or null, with the function that frees it.
struct Owned {
    handle: Handle,
    library: &'static Library,
    free: fn(&Library, *mut Handle),
}

// SAFETY: MIT's library allows a handle on any thread, and locks a credential that calls share. A context changes only through `&mut`.
unsafe impl Send for Owned {}
// SAFETY: as above.
unsafe impl Sync for Owned {}

impl Owned {
    fn new(free: fn(&Library, *mut Handle)) -> Result<Self, KerberosError> {
        Ok(Self { handle: null_mut(), library: library()?, free })
    }

    fn no_name() -> Result<Self, KerberosError> {
        // SAFETY: the handle is a name that nothing else owns.
        Self::new(|library, handle| _ = unsafe { (library.gss_release_name)(&mut 0, handle) })
    }

    fn name(text: &str, kind: &Oid) -> Result<Self, KerberosError> {
        let mut name = Self::no_name()?;
        // SAFETY: the text outlives the call.
        name.library.call(text, |minor, _| unsafe {
            (name.library.gss_import_name)(minor, &Buffer::of(text.as_bytes()), kind, &raw mut name.handle)
        })?;
        Ok(name)
    }
}

impl Drop for Owned {
    fn drop(&mut self) {
        if !self.handle.is_null() {
            (self.free)(self.library, &raw mut self.handle);
        }
    }
}

impl fmt::Debug for Owned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.handle.fmt(f)
    }
}

/// What a credential is for.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Usage {
    Initiate = 1,
    Accept = 2,
}

/// Keys or tickets.
#[derive(Debug)]
pub(crate) struct Credential(Owned);

impl Credential {
    /// `store` says where they are. An empty value stands for the default.
    pub(crate) fn acquire(
        principal: Option<&str>,
        usage: Usage,
        store: &[(&str, &str)],
    ) -> Result<Self, KerberosError> {
        let name =
            principal.map_or_else(Owned::no_name, |principal| Owned::name(principal, &PRINCIPAL_NAME))?;
        let text = |text: &str| {
            CString::new(text).map_err(|_| KerberosError(format!("{text:?} contains a null byte")))
        };
        let given = store.iter().filter(|(_, value)| !value.is_empty());
        let texts = given
            .map(|(key, value)| Ok([text(key)?, text(value)?]))
            .collect::<Result<Vec<_>, KerberosError>>()?;
        let pairs: Vec<_> = texts.iter().map(|[key, value]| [key.as_ptr(), value.as_ptr()]).collect();
        let store = Store { count: pairs.len() as u32, elements: pairs.as_ptr() };
        let store = if pairs.is_empty() { null() } else { &raw const store };
        let kerberos = KERBEROS;
        let mechanisms = OidSet { count: 1, elements: &raw const kerberos };
        // SAFETY: the handle is a credential that nothing else owns.
        let mut owned =
            Owned::new(|library, handle| _ = unsafe { (library.gss_release_cred)(&mut 0, handle) })?;
        let what = format!("no Kerberos credentials for {}", principal.unwrap_or("this user"));
        // SAFETY: name, mechanisms and store outlive the call, and the last two results are optional.
        owned.library.call(&what, |minor, _| unsafe {
            let (acquire, handle) = (owned.library.gss_acquire_cred_from, &raw mut owned.handle);
            acquire(
                minor,
                name.handle,
                u32::MAX,
                &raw const mechanisms,
                usage as c_int,
                store,
                handle,
                null_mut(),
                null_mut(),
            )
        })?;
        Ok(Self(owned))
    }
}

/// What the two sides of a login share.
#[derive(Debug)]
pub(crate) struct Context {
    owned: Owned,
    is_established: bool,
}

impl Context {
    pub(crate) fn new() -> Result<Self, KerberosError> {
        // SAFETY: the handle is a context that nothing else owns, and a last token is optional.
        let owned = Owned::new(|library, handle| {
            _ = unsafe { (library.gss_delete_sec_context)(&mut 0, handle, null_mut()) }
        })?;
        Ok(Self { owned, is_established: false })
    }

    pub(crate) const fn is_established(&self) -> bool {
        self.is_established
    }

    /// A step of the client towards `SERVICE@HOST`.
    pub(crate) fn initiate(
        &mut self,
        credential: &Credential,
        target: &str,
        token: &[u8],
    ) -> Result<Vec<u8>, KerberosError> {
        let (name, library, context) =
            (Owned::name(target, &SERVICE_AT_HOST)?, self.owned.library, &raw mut self.owned.handle);
        // SAFETY: the handles are alive, the token outlives the call, and what is null is optional.
        let (token, continues) = library.call(
            &format!("Kerberos authentication with {target} failed"),
            |minor, output| unsafe {
                (library.gss_init_sec_context)(
                    minor,
                    credential.0.handle,
                    context,
                    name.handle,
                    &KERBEROS,
                    CLIENT_FLAGS,
                    0,
                    null_mut(),
                    &Buffer::of(token),
                    null_mut(),
                    output,
                    null_mut(),
                    null_mut(),
                )
            },
        )?;
        self.is_established = !continues;
        Ok(token)
    }

    /// A step of the server.
    pub(crate) fn accept(&mut self, credential: &Credential, token: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let (library, context) = (self.owned.library, &raw mut self.owned.handle);
        // SAFETY: as in `initiate`.
        let (token, continues) = library.call("the Kerberos ticket is refused", |minor, output| unsafe {
            (library.gss_accept_sec_context)(
                minor,
                context,
                credential.0.handle,
                &Buffer::of(token),
                null_mut(),
                null_mut(),
                null_mut(),
                output,
                null_mut(),
                null_mut(),
                null_mut(),
            )
        })?;
        self.is_established = !continues;
        Ok(token)
    }

    /// The client's principal.
    pub(crate) fn client(&mut self) -> Result<String, KerberosError> {
        const WHAT: &str = "the Kerberos ticket does not contain a client principal";
        let (library, mut name) = (self.owned.library, Owned::no_name()?);
        // SAFETY: the library checks the context, and all results but the name are optional.
        library.call(WHAT, |minor, _| unsafe {
            let (inquire, name) = (library.gss_inquire_context, &raw mut name.handle);
            inquire(
                minor,
                self.owned.handle,
                name,
                null_mut(),
                null_mut(),
                null_mut(),
                null_mut(),
                null_mut(),
                null_mut(),
            )
        })?;
        // SAFETY: the name is alive, and its type is optional.
        let (text, _) = library.call(WHAT, |minor, output| unsafe {
            (library.gss_display_name)(minor, name.handle, output, null_mut())
        })?;
        String::from_utf8(text).map_err(|_| KerberosError(format!("{WHAT} in UTF-8")))
    }

    /// The message with a signature.
    pub(crate) fn sign(&mut self, message: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let Owned { handle, library, .. } = self.owned;
        // SAFETY: the library checks the context, and the message outlives the call.
        let sign = |minor, output| unsafe {
            (library.gss_wrap)(minor, handle, 0, 0, &Buffer::of(message), null_mut(), output)
        };
        Ok(library.call("Kerberos cannot sign", sign)?.0)
    }

    /// The message that the other side has signed.
    pub(crate) fn verify(&mut self, signed: &[u8]) -> Result<Vec<u8>, KerberosError> {
        let Owned { handle, library, .. } = self.owned;
        // SAFETY: as in `sign`.
        let verify = |minor, output| unsafe {
            (library.gss_unwrap)(minor, handle, &Buffer::of(signed), output, null_mut(), null_mut())
        };
        Ok(library.call("a Kerberos signature is invalid", verify)?.0)
    }
}

/// `default_realm` of `krb5.conf`, if it has one.
pub fn default_realm() -> Option<String> {
    let (library, mut context, mut realm) = (library().ok()?, null_mut(), null_mut());
    // SAFETY: context and realm are used only after the calls that make them have succeeded, and freed once.
    unsafe {
        if (library.krb5_init_context)(&raw mut context) != 0 {
            return None;
        }
        let name = ((library.krb5_get_default_realm)(context, &raw mut realm) == 0).then(|| {
            let name = CStr::from_ptr(realm).to_string_lossy().into_owned();
            (library.krb5_free_default_realm)(context, realm);
            name
        });
        (library.krb5_free_context)(context);
        name
    }
}

/// Has the library read this file in place of `/etc/krb5.conf`. Call it before the process starts a thread.
pub fn use_configuration(path: &str) {
    // SAFETY: no other thread reads the environment yet. The library takes the path in no other way.
    unsafe { std::env::set_var("KRB5_CONFIG", path) };
}
