// SPDX-License-Identifier: Apache-2.0
/** Sets up TLS for the connections to an API server. */
import * as tls from 'node:tls'

/**
 * The groups for the key exchange. `*` sends a key share, and `?` skips a group that OpenSSL lacks. Node's default sends
 * a share for P-384, which costs more than the rest of the handshake, and which Go's servers do not prefer.
 */
const KEY_EXCHANGE_GROUPS = '?*X25519MLKEM768:?*X25519:P-256:P-384:P-521:?SecP384r1MLKEM1024'

/** Creates a context that is cheap to connect with. Throws if a certificate or the key is unusable. */
export function createSecureContext(options: tls.SecureContextOptions): tls.SecureContext {
  // Each connection of the CLI names its CAs, but Node would still parse its default ones.
  tls.setDefaultCACertificates([])

  try {
    return tls.createSecureContext({ ...options, ecdhCurve: KEY_EXCHANGE_GROUPS })
  } catch {
    // OpenSSL has this syntax only since 3.5.
    return tls.createSecureContext(options)
  }
}
