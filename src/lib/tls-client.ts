// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which servers a TLS client trusts. The rules are those of Go, and so of kubectl. Node's defaults differ from
 * them, so every client that verifies a server takes its options from here.
 */
import { isIP } from 'node:net'
import * as tls from 'node:tls'

export type TlsClientSettings = Readonly<{
  /** The host name or IP address for which the server's certificate must be valid. */
  serverName: string
  /** The trusted certificates in PEM. Without any, the system's CAs are trusted. */
  ca?: string | undefined
  /** Whether to accept any server. */
  isInsecure?: boolean
}> &
  Readonly<Pick<tls.SecureContextOptions, 'cert' | 'key' | 'ecdhCurve'>>

/** Options for `tls.connect` or an HTTPS agent. All connections that use them share one parsed context. */
export type TlsClientOptions = Readonly<{
  secureContext: tls.SecureContext
  rejectUnauthorized: boolean
  servername: string
  checkServerIdentity: typeof tls.checkServerIdentity
}>

/** Creates the options of a client. Throws if its certificate or key is unusable. */
export function createTlsClientOptions(settings: TlsClientSettings): TlsClientOptions {
  const { serverName, ca, isInsecure = false, ...contextOptions } = settings

  const secureContext = tls.createSecureContext({
    ...contextOptions,
    ca: isInsecure ? [] : ca || listSystemCas(),
    // Each certificate of the bundle is trusted by itself. Otherwise the chain would have to end in a self-signed one,
    // which a cluster with an intermediate CA does not distribute.
    allowPartialTrustChain: true,
  })

  return { secureContext, rejectUnauthorized: !isInsecure, ...buildServerNameOptions(serverName) }
}

/** Returns the options that send `name` to the server, and require its certificate to be valid for that name. */
export function buildServerNameOptions(name: string): Pick<TlsClientOptions, 'servername' | 'checkServerIdentity'> {
  return {
    // SNI cannot carry an IP address (RFC 6066 §3), but the certificate must still be valid for it.
    servername: isIP(name) ? '' : name,
    // Only subject alternative names count (RFC 9525 §2). Node would fall back to the common name.
    checkServerIdentity: (_host, certificate) =>
      tls.checkServerIdentity(name, { ...certificate, subject: { ...certificate.subject, CN: '' } }),
  }
}

/**
 * Returns the operating system's CAs, and those of NODE_EXTRA_CA_CERTS. Node's own list supplies the public CAs where
 * that would lack them: our images have no CAs, and on macOS and Windows, Node cannot list all of the system's.
 */
function listSystemCas(): string[] {
  const system = tls.getCACertificates('system')
  const isComplete = process.platform === 'linux' && system.length > 0
  const bundled = isComplete ? [] : tls.getCACertificates('bundled')

  return [...new Set([...system, ...bundled, ...tls.getCACertificates('extra')])]
}
