// SPDX-License-Identifier: Apache-2.0
/**
 * Client credentials that may be rotated at run time. Their files are reloaded periodically rather than for each
 * request.
 */
import { createSecureContext, type SecureContext } from 'node:tls'
import { Fault, reasonOf } from '../lib/fault.ts'
import { bad, type KubeConfig, type Material, readMaterial } from './config.ts'

/**
 * Interval at which credential files are reloaded. Tokens are valid for about an hour and are rotated well before they
 * expire.
 */
const REREAD_MS = 60_000

/** Options for tls.connect. */
export type TlsMaterial = Readonly<{
  secureContext: SecureContext
  servername?: string
  rejectUnauthorized: boolean
}>

type Read = (material: Material, what: string) => string

/**
 * Caches the last successfully read content of a credential. It stays in use while the file is unreadable, for example
 * during a rotation.
 */
class Cached {
  readonly #material: Material
  readonly #what: string
  readonly #read: Read
  #text: string

  constructor(material: Material, what: string, read: Read = readMaterial) {
    this.#material = material
    this.#what = what
    this.#read = read
    this.#text = read(material, what)
  }

  get text(): string {
    return this.#text
  }

  /** Reloads the credential and reports whether it has changed. */
  reread(): boolean {
    const before = this.#text
    try {
      this.#text = this.#read(this.#material, this.#what)
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      return false
    }
    return this.#text !== before
  }
}

/**
 * Reads a bearer token. Rejects characters that are invalid in an HTTP header, because sending them would crash the
 * process.
 */
function readToken(material: Material, what: string): string {
  const text = readMaterial(material, what).trim()
  if (/^[!-~]+$/.test(text)) return text
  const where = 'file' in material ? material.file : 'the token of the kubeconfig'
  throw bad(`cannot read ${where}: it holds more than one line or what is no text; expected ${what}`)
}

/** Holds the bearer token and TLS credentials of the API client, and reloads them when their files are rotated. */
export class Credentials {
  readonly #config: KubeConfig
  readonly #token: Cached | null
  readonly #tls: Readonly<Record<'ca' | 'cert' | 'key', Cached | null>>
  #readAtMs: number
  /**
   * TLS context shared by all connections. Without it, tls.connect creates one per attempt, parses the CA bundle again
   * and retains it until garbage collection, which cost 11 MB while the API server was unavailable.
   */
  #context: SecureContext
  #tlsEpoch = 0
  /** Whether the TLS files have changed but do not match each other yet. */
  #halfway = false

  /** Reads all credential files. Throws an OperationalError that names the file if one is unusable. */
  constructor(config: KubeConfig, nowMs: number) {
    const { authority, certificate, token } = config
    this.#config = config
    this.#readAtMs = nowMs
    this.#token = token && new Cached(token, 'a token', readToken)
    this.#tls = {
      ca: authority && new Cached(authority, 'certificates of authorities in PEM'),
      cert: certificate && new Cached(certificate.certificate, 'a client certificate in PEM'),
      key: certificate && new Cached(certificate.key, 'the key of the client certificate in PEM'),
    }
    try {
      this.#context = this.#makeContext()
    } catch (thrown) {
      throw bad(`the certificates of the API server's credentials cannot be used: ${reasonOf(thrown)}`, thrown)
    }
  }

  /** Reloads the credential files if RELOAD_INTERVAL_MS has elapsed. */
  refresh(nowMs: number): void {
    if (nowMs - this.#readAtMs >= REREAD_MS) this.reread(nowMs)
  }

  /** Reloads the credential files immediately and reports whether the token has changed. */
  reread(nowMs: number): boolean {
    this.#readAtMs = nowMs
    const changed = Object.values(this.#tls).filter((cached) => cached?.reread())
    if (changed.length > 0 || this.#halfway) this.#renew()
    return this.#token?.reread() ?? false
  }

  /** Value of the Authorization header, or null if there is no token. */
  get authorization(): string | null {
    return this.#token ? `Bearer ${this.#token.text}` : null
  }

  /** Counter that increases whenever the result of `getTlsOptions()` changes. */
  get tlsEpoch(): number {
    return this.#tlsEpoch
  }

  tls(): TlsMaterial {
    const { insecure, serverName } = this.#config
    return {
      secureContext: this.#context,
      ...(serverName !== null && { servername: serverName }),
      rejectUnauthorized: !insecure,
    }
  }

  /** Rebuilds the TLS context. If a new certificate arrives before its key, the old key pair stays in use. */
  #renew(): void {
    try {
      this.#context = this.#makeContext()
      this.#tlsEpoch++
      this.#halfway = false
    } catch {
      this.#halfway = true
    }
  }

  #makeContext(): SecureContext {
    const { ca, cert, key } = this.#tls
    return createSecureContext({
      ...(ca && { ca: ca.text }),
      ...(cert && { cert: cert.text }),
      ...(key && { key: key.text }),
    })
  }
}
