// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a real kube-apiserver and etcd for the tests of one process, similar to envtest. Both listen on a loopback
 * address unique to this process, store their files in the run directory and exit with the process. RBAC is enabled.
 * ServiceAccount admission is disabled because nothing issues Pod tokens; service account tokens come from a static
 * token file.
 */
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { createExpectationError } from '../netns/poll.ts'
import { ApiClient } from './api-client.ts'
import { type AuditEvent, readAuditLog, writeAuditPolicy } from './audit-log.ts'
import { ManagedChildProcess } from './child-process.ts'
import {
  ADMIN_USER,
  type ApiServerUser,
  type CaOptions,
  type CertificateFiles,
  createAdminUser,
  createServiceAccountUser,
  generateCertificates,
  renderTokenFile,
  writeKubeconfig,
} from './credentials.ts'
import { compactEtcdHistory } from './etcd.ts'
import { ensureKubernetesBinaries } from './kubernetes-binaries.ts'
import { createScratchDirectory } from './scratch-directory.ts'

type Flags = Readonly<Record<string, string>>

export type ApiServerOptions = Readonly<{
  /** Working directory. Defaults to a new one that is removed after this process exits. */
  directory?: string
  /**
   * Users in addition to the administrator. Defaults to the controller and speaker service accounts of metallb-system.
   */
  users?: readonly ApiServerUser[]
  /** Listen address. Defaults to a loopback address unique to this process. */
  address?: string
  /** Additional or overriding kube-apiserver flags, without leading dashes. */
  flags?: Flags
  /** Whether to write an audit log. Defaults to true. */
  audit?: boolean
  /** Command prefix for etcd and kube-apiserver, such as `ip netns exec …`. */
  wrapperCommand?: readonly string[]
}> &
  CaOptions

/** Allows for a busy machine, or for an emulator. Startup takes 3 s on an idle machine. */
const READY_TIMEOUT_MS = process.env['METALLB_EMULATED'] ? 400_000 : 60_000
const POLL_INTERVAL_MS = 25
/**
 * Delays Go's garbage collection until new allocations are four times the live heap, which cuts startup CPU time by a
 * quarter.
 */
export const GOGC_ENV = 'GOGC=400'
const PORT = 6443
const ETCD_CLIENT_PORT = 2379
/** A dry run of this Service needs the allocators of both IP families. */
const READINESS_SERVICE = {
  metadata: { name: 'readiness' },
  spec: { ipFamilyPolicy: 'PreferDualStack', ports: [{ port: 80 }] },
}
let serverCount = 0

/**
 * Starts etcd and kube-apiserver and resolves once the API server is ready. Throws with their log tails if startup
 * fails.
 */
export async function startApiServer(options: ApiServerOptions = {}): Promise<ApiServer> {
  const directory = options.directory ?? createScratchDirectory('api-server')
  const { address = deriveLoopbackAddress(), wrapperCommand = [] } = options
  const components = await ensureKubernetesBinaries()

  const users = [
    createAdminUser(),
    ...(options.users ?? [createServiceAccountUser('controller'), createServiceAccountUser('speaker')]),
  ]
  const certificates = await generateCertificates(directory, [...new Set([address, '127.0.0.1', '10.96.0.1'])], options)
  const files = { tokens: join(directory, 'tokens.csv'), audit: join(directory, 'audit.log') }
  writeFileSync(files.tokens, renderTokenFile(users), { mode: 0o600 })

  // Servers of the same process share an address, so they need different ports. Each etcd uses two ports.
  const offset = serverCount
  serverCount++
  const url = `https://${address}:${PORT + offset}`
  const etcdAddress = address.startsWith('127.') ? address : '127.0.0.1'
  const etcdUrl = `http://${etcdAddress}:${ETCD_CLIENT_PORT + 2 * offset}`

  const flags = {
    ...buildApiServerFlags({ address, port: PORT + offset, etcdUrl, certificates, tokenFile: files.tokens }),
    ...(options.audit === false ? {} : buildAuditFlags(directory, files.audit)),
    ...options.flags,
  }

  const server = new ApiServer({
    directory,
    url,
    etcdUrl,
    users,
    auditFile: files.audit,
    certificates,
    etcd: [...wrapperCommand, join(components, 'etcd'), ...formatFlags(buildEtcdFlags(directory, etcdUrl))],
    command: [...wrapperCommand, 'env', GOGC_ENV, join(components, 'kube-apiserver'), ...formatFlags(flags)],
    kubectl: join(components, 'kubectl'),
  })

  try {
    await server.start()
  } catch (error) {
    await server.stop()
    throw error
  }
  return server
}

type ApiServerConfig = Readonly<{
  directory: string
  url: string
  etcdUrl: string
  users: readonly ApiServerUser[]
  certificates: CertificateFiles
  auditFile: string
  etcd: readonly string[]
  command: readonly string[]
  kubectl: string
}>

export class ApiServer {
  readonly url: string
  readonly directory: string
  /** Path of the cluster's CA. It is an intermediate, so Node's clients need `allowPartialTrustChain`. */
  readonly caFile: string
  readonly adminToken: string
  /** Path of the administrator's kubeconfig. */
  readonly kubeconfig: string
  /** Path of a kubectl binary of the same version as the API server. */
  readonly kubectl: string
  readonly etcdUrl: string
  /** Path of the key that signs and verifies the service account tokens issued by the API server. */
  readonly serviceAccountKeyFile: string
  /** API client authenticated as the administrator. */
  readonly client: ApiClient
  readonly #config: ApiServerConfig
  #etcd: ManagedChildProcess | undefined
  #server: ManagedChildProcess | undefined

  constructor(config: ApiServerConfig) {
    this.#config = config
    this.url = config.url
    this.directory = config.directory
    this.caFile = config.certificates.caFile
    this.kubectl = config.kubectl
    this.etcdUrl = config.etcdUrl
    this.serviceAccountKeyFile = config.certificates.serviceAccountKeyFile
    this.adminToken = this.#getUser(ADMIN_USER).token
    this.kubeconfig = this.#writeUserKubeconfig(ADMIN_USER)
    this.client = this.createClient(ADMIN_USER)
  }

  /** Process ID of kube-apiserver. */
  get pid(): number {
    return this.#server?.pid ?? 0
  }

  /** Returns the serving certificate and its key, for a test's own server. They are also valid for 127.0.0.1. */
  readServingKeyPair(): Readonly<{ cert: Buffer; key: Buffer }> {
    const { certFile, keyFile } = this.#config.certificates
    return { cert: readFileSync(certFile), key: readFileSync(keyFile) }
  }

  /** Writes a kubeconfig for a service account and returns its path. Throws if the account is not in `users`. */
  createKubeconfig(name: string, namespace?: string): string {
    return this.#writeUserKubeconfig(createServiceAccountUser(name, namespace).name)
  }

  /** Returns the bearer token of a service account. Throws if the account is not in `users`. */
  getToken(name: string, namespace?: string): string {
    return this.#getUser(createServiceAccountUser(name, namespace).name).token
  }

  /** Returns an API client authenticated as the user with the given full name. */
  createClient(userName: string): ApiClient {
    const { token } = this.#getUser(userName)
    return new ApiClient({ url: this.url, ca: readFileSync(this.caFile), token })
  }

  /** Starts etcd and kube-apiserver if they are not running, and waits until the API server is ready. */
  async start(): Promise<void> {
    const { directory, etcd, command } = this.#config
    if (!this.#etcd || this.#etcd.hasExited) {
      this.#etcd = new ManagedChildProcess('etcd', etcd, join(directory, 'etcd.log'))
    }
    if (!this.#server || this.#server.hasExited) {
      this.#server = new ManagedChildProcess('kube-apiserver', command, join(directory, 'kube-apiserver.log'))
    }

    const store = this.#etcd
    const server = this.#server
    // A test whose set-up fails may never call `stop`, and must end nevertheless.
    store.unref()
    server.unref()

    const deadlineMs = performance.now() + READY_TIMEOUT_MS
    while (!(await this.#isReady())) {
      const hasExited = server.hasExited || store.hasExited
      if (hasExited || performance.now() >= deadlineMs) {
        const state = hasExited ? 'exited before it became ready' : 'is not ready'
        throw createExpectationError(`the API server ${state}\n${store.formatLogTail()}\n${server.formatLogTail()}`)
      }

      await sleep(POLL_INTERVAL_MS)
    }
  }

  /** Kills kube-apiserver to simulate a crash. etcd keeps running. */
  async kill(): Promise<void> {
    await this.#server?.terminate('SIGKILL')
  }

  /** Kills and restarts kube-apiserver with the same address and etcd, and waits until it is ready. */
  async restart(): Promise<void> {
    await this.kill()
    await this.start()
  }

  /** Suspends kube-apiserver with SIGSTOP until `resume` is called. Connections stay open but get no responses. */
  pause(): void {
    this.#server?.signal('SIGSTOP')
  }

  resume(): void {
    this.#server?.signal('SIGCONT')
  }

  /**
   * Compacts etcd's history. The API server's watch cache is unaffected, so a watch from an older resourceVersion fails
   * with 410 only after `restart()`.
   */
  async compactEtcd(): Promise<void> {
    await compactEtcdHistory(this.etcdUrl)
  }

  /**
   * Saves a copy of etcd's data for `restore`. etcd and kube-apiserver are stopped for the copy and restarted
   * afterwards.
   */
  async backUp(): Promise<void> {
    await this.#killAll()
    cpSync(getEtcdDataDir(this.directory), getEtcdBackupDir(this.directory), { recursive: true })
    await this.start()
  }

  /** Restores the etcd data saved by `backUp`, including resource versions, and restarts etcd and kube-apiserver. */
  async restore(): Promise<void> {
    await this.#killAll()
    rmSync(getEtcdDataDir(this.directory), { recursive: true })
    cpSync(getEtcdBackupDir(this.directory), getEtcdDataDir(this.directory), { recursive: true })
    await this.start()
  }

  /**
   * Returns the audit events so far, in order. A request that is still open, such as a watch, has the stage
   * `ResponseStarted`.
   */
  readAuditEvents(options?: Readonly<{ withSelfReviews: boolean }>): AuditEvent[] {
    return readAuditLog(this.#config.auditFile, options)
  }

  /** Kills etcd and kube-apiserver. Their files remain until this process exits. */
  async stop(): Promise<void> {
    this.client.close()
    await this.#killAll()
  }

  async #killAll(): Promise<void> {
    await Promise.all([this.#server?.terminate('SIGKILL'), this.#etcd?.terminate('SIGKILL')])
  }

  async #isReady(): Promise<boolean> {
    try {
      if ((await this.client.send('GET', '/readyz')).status !== 200) return false
      if ((await this.client.send('GET', '/api/v1/namespaces/default')).status !== 200) return false

      // /readyz does not wait for the allocators of cluster IPs. Until they run, this request is answered with 422.
      const path = '/api/v1/namespaces/default/services?dryRun=All'
      return (await this.client.send('POST', path, { body: READINESS_SERVICE })).status !== 422
    } catch {
      return false // The server is not listening yet.
    }
  }

  #getUser(userName: string): ApiServerUser {
    const user = this.#config.users.find(({ name }) => name === userName)
    if (!user) throw new Error(`the API server was started without the user ${userName}`)
    return user
  }

  #writeUserKubeconfig(userName: string): string {
    const user = this.#getUser(userName)
    const file = join(this.directory, `${userName.replaceAll(':', '-')}.kubeconfig`)
    writeKubeconfig(file, { url: this.url, caFile: this.caFile, user })
    return file
  }
}

const getEtcdDataDir = (directory: string) => join(directory, 'etcd')
const getEtcdBackupDir = (directory: string) => join(directory, 'etcd-backup')

/** Returns the flags, without leading dashes, of a kube-apiserver with RBAC and static tokens. */
export function buildApiServerFlags(
  server: Readonly<{
    address: string
    port: number
    etcdUrl: string
    certificates: CertificateFiles
    tokenFile: string
  }>,
): Flags {
  const { address, port, etcdUrl, certificates, tokenFile } = server
  return {
    'etcd-servers': etcdUrl,
    'bind-address': address,
    'advertise-address': address,
    'secure-port': String(port),
    'endpoint-reconciler-type': 'none',
    'tls-cert-file': certificates.certFile,
    'tls-private-key-file': certificates.keyFile,
    'token-auth-file': tokenFile,
    'authorization-mode': 'RBAC',
    'allow-privileged': 'true',
    'service-account-issuer': 'https://kubernetes.default.svc.cluster.local',
    'service-account-key-file': certificates.serviceAccountKeyFile,
    'service-account-signing-key-file': certificates.serviceAccountKeyFile,
    'disable-admission-plugins': 'ServiceAccount',
    'service-cluster-ip-range': '10.96.0.0/12,fd00:96::/108',
    // Webhooks are called at their endpoints. Without kube-proxy, a call to a cluster IP would leave the machine.
    'enable-aggregator-routing': 'true',
  }
}

/** Returns the flags of a single etcd member that serves clients at `url` and stores its data in `directory`. */
export function buildEtcdFlags(directory: string, url: string): Flags {
  const peer = url.replace(/\d+$/, (port) => String(Number(port) + 1))
  return {
    'data-dir': getEtcdDataDir(directory),
    'unsafe-no-fsync': 'true',
    'log-level': 'warn',
    'listen-client-urls': url,
    'advertise-client-urls': url,
    'listen-peer-urls': peer,
    'initial-advertise-peer-urls': peer,
    'initial-cluster': `default=${peer}`,
  }
}

function buildAuditFlags(directory: string, log: string): Flags {
  const policy = join(directory, 'audit-policy.yaml')
  writeAuditPolicy(policy)
  const megabytes = '4000' // Large enough to prevent log rotation.
  return { 'audit-policy-file': policy, 'audit-log-path': log, 'audit-log-maxsize': megabytes }
}

/** Formats flags as `--name=value` arguments. */
export function formatFlags(flags: Flags): string[] {
  return Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
}

/** Returns an address in 127.0.0.0/8 derived from the PID, so that concurrent runs never compete for a port. */
function deriveLoopbackAddress(): string {
  const { pid } = process
  return `127.${64 + ((pid >> 16) & 63)}.${(pid >> 8) & 255}.${pid & 255}`
}
