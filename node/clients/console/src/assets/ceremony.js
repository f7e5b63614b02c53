// The two ceremonies of WebAuthn, for the pages of the console.
//
//   options with base64url text ─▶ buffers ─▶ navigator.credentials ─▶ base64url text
//
// Both functions take the JSON options of the server and return plain JSON. If the browser refuses, they throw an Error
// that says what the person can do. They decide nothing: the server checks every answer.
"use strict";

function bytesOf(text) {
  const binary = atob(text.replaceAll("-", "+").replaceAll("_", "/"));
  return Uint8Array.from(binary, (character) => character.charCodeAt(0));
}

function base64url(buffer) {
  const binary = Array.from(new Uint8Array(buffer), (byte) => String.fromCharCode(byte)).join("");
  return btoa(binary).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

function withBinaryIds(credentials) {
  return (credentials ?? []).map((credential) => ({ ...credential, id: bytesOf(credential.id) }));
}

// What went wrong, and what the person can do.
function ceremonyProblem(method, error) {
  // Browsers do not say which of the reasons it was.
  const notAllowed = {
    create: "No passkey was created. You cancelled, or the time ran out.",
    get: "Nothing was signed. You cancelled, the time ran out, or this device has none of your passkeys.",
  };
  const sentences = {
    NotAllowedError: `${notAllowed[method]} Press the button to try again.`,
    InvalidStateError: "This device already has a passkey here. Use another device.",
    SecurityError: `This page is not at the right address for the passkey (${location.origin}). Open the address that the command printed.`,
    NotSupportedError: "This device cannot create or use a passkey of the needed kind. Use another device or browser.",
    AbortError: "The request was stopped. Try again.",
  };
  const text = sentences[error.name] ?? `The browser refused the request: ${error.message || error.name}`;
  return new Error(text);
}

async function ceremony(method, options) {
  if (!window.PublicKeyCredential || !navigator.credentials) {
    throw new Error("This browser has no passkeys. Open the page in a current browser.");
  }
  try {
    return await navigator.credentials[method]({ publicKey: options });
  } catch (error) {
    throw ceremonyProblem(method, error);
  }
}

// Creates a passkey.
async function create(options) {
  const credential = await ceremony("create", {
    ...options,
    challenge: bytesOf(options.challenge),
    user: { ...options.user, id: bytesOf(options.user.id) },
    excludeCredentials: withBinaryIds(options.excludeCredentials),
  });
  const { response } = credential;
  if (!response.getAuthenticatorData) {
    throw new Error("This browser is too old to create a passkey here. Update it, or use another browser.");
  }
  return {
    id: credential.id,
    rawId: base64url(credential.rawId),
    clientDataJSON: base64url(response.clientDataJSON),
    authenticatorData: base64url(response.getAuthenticatorData()),
    transports: response.getTransports?.() ?? [],
  };
}

// Signs a challenge with a passkey.
async function get(options) {
  const credential = await ceremony("get", {
    ...options,
    challenge: bytesOf(options.challenge),
    allowCredentials: withBinaryIds(options.allowCredentials),
  });
  const { response } = credential;
  return {
    id: credential.id,
    rawId: base64url(credential.rawId),
    clientDataJSON: base64url(response.clientDataJSON),
    authenticatorData: base64url(response.authenticatorData),
    signature: base64url(response.signature),
  };
}
