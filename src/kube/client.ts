// SPDX-License-Identifier: Apache-2.0
/** The daemons' Kubernetes API client: the transport, with credentials from files. It never runs a credential plugin. */
import { Agent as HttpAgent } from 'node:http'
import { Agent as HttpsAgent } from 'node:https'
import { connect } from 'node:net'
import { urlToHttpOptions } from 'node:url'
import { type KubeApi, KubeError } from './api.ts'
import type { KubeConfig } from './config.ts'
import { ReloadingCredentials } from './credentials.ts'
import { parseErrorResponse } from './errors.ts'
import { type CredentialSource, KubeTransport, type TransportOptions } from './transport.ts'

/**
 * Timeout for establishing a connection. It is separate from the request timeout because a list or watch may take
 * minutes. An API server that lost power stays in the endpoints of the `kubernetes` Service for up to 25 s, and the
 * next attempt may reach another API server.
 */
const CONNECT_TIMEOUT_MS = 3000
/** Time after which an idle connection is closed, so that the server does not close it in the middle of a request. */
const IDLE_TIMEOUT_MS = 30_000

/**
 * Creates a Kubernetes API client. Reads the credential files of `config` immediately but connects only on the first
 * request. Throws an OperationalError that names the file if one is unusable.
 */
export function createKubeClient(
  config: KubeConfig,
  options: Pick<TransportOptions, 'userAgent' | 'maxResponseBytes'>,
): KubeApi {
  const { server, hasUnsentCredentials } = config
  return new KubeTransport({
    ...options,
    server,
    credentials: createCredentialSource(config),
    connectTimeoutMs: CONNECT_TIMEOUT_MS,
    parseError: hasUnsentCredentials ? parseErrorWithoutTls : parseErrorResponse,
  })
}

/** Explains a rejection by a server without TLS, which has not received the kubeconfig's credentials. */
function parseErrorWithoutTls(...args: Parameters<typeof parseErrorResponse>): KubeError {
  const error = parseErrorResponse(...args)
  if (error.kind.code !== 'unauthorized' && error.kind.code !== 'forbidden') return error

  return new KubeError(
    error.kind,
    `${error.reason}; the kubeconfig's credentials are sent only to an https:// server`,
    error.request,
  )
}

/**
 * Resolves to whether the API server accepts a new TCP connection and keeps it open for `durationMs`. Even a very slow
 * server does that. A load balancer without a backend accepts the connection, but then closes it. Never rejects.
 */
export function isServerReachable(server: URL, durationMs: number): Promise<boolean> {
  const port = Number(server.port) || (server.protocol === 'https:' ? 443 : 80)
  const socket = connect(port, urlToHttpOptions(server).hostname ?? '')

  return new Promise((resolve) => {
    const finish = (isReachable: boolean) => {
      socket.destroy()
      resolve(isReachable)
    }

    socket.setTimeout(durationMs, () => finish(!socket.connecting))
    socket.on('error', () => finish(false)).on('close', () => finish(false))
    socket.resume() // A paused socket would not notice a close that follows data.
  })
}

/**
 * Returns the source from which the transport takes the HTTP agent and the Authorization header of each request. An
 * agent keeps the TLS options that it was created with, so it is replaced after the TLS files have been rotated.
 */
function createCredentialSource(config: KubeConfig): CredentialSource {
  const files = new ReloadingCredentials(config, performance.now())
  const options = { keepAlive: true, timeout: IDLE_TIMEOUT_MS }
  const createAgent = () =>
    config.server.protocol === 'https:'
      ? new HttpsAgent({ ...options, ...files.getTlsOptions() })
      : new HttpAgent(options)

  let current = { agent: createAgent(), tlsEpoch: files.tlsEpoch }

  return {
    get() {
      files.refresh(performance.now())
      const { authorization, tlsEpoch } = files
      // Running watches stay on the connections of the old agent.
      if (tlsEpoch !== current.tlsEpoch) current = { agent: createAgent(), tlsEpoch }

      const headers = authorization === null ? {} : { Authorization: authorization }
      // A user name and password in the server's URL are not sent.
      return { agent: current.agent, headers, auth: null }
    },
    reload() {
      files.reload(performance.now())
    },
  }
}
