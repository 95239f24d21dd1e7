// SPDX-License-Identifier: Apache-2.0
/**
 * Client for the HTTP API of one PowerDNS Pod. It keeps its connection alive, because a TLS handshake takes longer than
 * a request.
 */

import { Agent, request } from 'node:http'
import { Socket } from 'node:net'
import type { RecordSet } from '../../../fleet/zone.ts'
import { Fault, reasonOf } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import { fieldAt, listAt, parsedJson, textAt } from '../../../lib/unchecked.ts'
import { answerIn, type ControlPort, controlFailureOf } from '../servers/control-port.ts'

type Answer = Readonly<{ status: number; body: unknown }>
type Method = 'GET' | 'POST' | 'PATCH'

/** Request timeout. It is generous because one request may contain a whole zone. */
const TIMEOUT_MS = 10_000
/** Lowest HTTP status that comes from the proxy on the control port and not from PowerDNS (RFC 9110 §15.6.3). */
const FIRST_OF_CONTROL_PORT = 502
const LONGEST_REASON = 200

/**
 * Reads and writes zones through the HTTP API of one PowerDNS Pod. Its methods throw OperationalError `dnsUnreachable`.
 */
export class PowerDns {
  readonly #port: ControlPort
  readonly #log: Pick<Log, 'warn'> | undefined
  #lastRefusal = ''
  readonly #agent = new Agent({ keepAlive: true })

  /**
   * `log` receives the errors with which PowerDNS rejects requests. They may contain hostnames of any namespace, so
   * thrown errors do not include them.
   */
  constructor(port: ControlPort, log?: Pick<Log, 'warn'>) {
    this.#port = port
    this.#log = log
    this.#agent.createConnection = (_, onOpen) => {
      port.open().then(
        (socket) => onOpen?.(null, socket),
        (thrown: unknown) => onOpen?.(failure(reasonOf(thrown)), new Socket()),
      )
      return undefined
    }
  }

  /**
   * Returns the serial number of a zone, which each change increments, or null if the server does not have the zone.
   */
  async serialOf(zone: string): Promise<number | null> {
    const { status, body } = await this.#ask('GET', `/${zone}.?rrsets=false`)
    return status === 404 ? null : Number(fieldAt(body, 'serial'))
  }

  /** Returns all record sets of a zone, or null if the server does not have the zone. */
  async read(zone: string): Promise<readonly RecordSet[] | null> {
    const { status, body } = await this.#ask('GET', `/${zone}.`)
    if (status === 404) return null
    return listAt(body, 'rrsets').map((set) => ({
      name: textAt(set, 'name'),
      type: textAt(set, 'type'),
      ttlSeconds: Number(fieldAt(set, 'ttl')),
      contents: listAt(set, 'records').map((record) => textAt(record, 'content')),
    }))
  }

  /** Creates a zone with all its record sets in one request, so that no hostname gets NXDOMAIN in the meantime. */
  async create(zone: string, sets: readonly RecordSet[]): Promise<void> {
    await this.#ask('POST', '', { name: `${zone}.`, kind: 'Native', nameservers: [], rrsets: sets.map(written) })
  }

  /** Replaces record sets of a zone atomically. A set without contents is deleted. */
  async change(zone: string, sets: readonly RecordSet[]): Promise<void> {
    const rrsets = sets.map((set) => ({ ...written(set), changetype: set.contents.length > 0 ? 'REPLACE' : 'DELETE' }))
    const { status } = await this.#ask('PATCH', `/${zone}.`, { rrsets })
    if (status === 404) throw failure(`PowerDNS does not have the zone ${zone} any more`)
  }

  /** Sends a request to the PowerDNS zones API. Throws OperationalError unless the response is a success or 404. */
  async #ask(method: Method, path: string, body?: object): Promise<Answer> {
    const [, key] = /^\s*api-key\s*=\s*([!-~]+)\s*$/m.exec(await this.#port.key('pdns.conf')) ?? []
    if (key === undefined) throw failure(`pdns.conf among the keys has no line 'api-key=…', by which PowerDNS knows us`)
    const answer = await send({ method, agent: this.#agent, path, key, body })
    if (answer.status === 401) throw failure('PowerDNS refuses the API key; if the Secret has changed, restart the Pod')
    if (answer.status >= FIRST_OF_CONTROL_PORT)
      throw failure('PowerDNS does not answer: its control port cannot reach it')
    if (answer.status >= 300 && answer.status !== 404) {
      const why = textAt(answer.body, 'error').slice(0, LONGEST_REASON)
      if (why !== this.#lastRefusal) this.#log?.warn(`PowerDNS refuses a request: ${why}`)
      this.#lastRefusal = why
      throw failure(`PowerDNS answers with status ${answer.status}; the log of the fleet controller has its reason`)
    }
    return answer
  }
}

function failure(message: string): Fault<{ code: 'dnsUnreachable' }> {
  return new Fault({ code: 'dnsUnreachable' }, message)
}

function written({ name, type, ttlSeconds, contents }: RecordSet): object {
  return { name, type, ttl: ttlSeconds, records: contents.map((content) => ({ content, disabled: false })) }
}

type Sent = Readonly<{ method: Method; agent: Agent; path: string; key: string; body: object | undefined }>

async function send({ method, agent, path, key, body }: Sent): Promise<Answer> {
  const { promise, resolve, reject } = Promise.withResolvers<Answer>()
  const sent = request({
    agent,
    method,
    path: `/api/v1/servers/localhost/zones${path}`,
    headers: { 'X-API-Key': key, 'Content-Type': 'application/json' },
    signal: AbortSignal.timeout(TIMEOUT_MS),
  })
  sent.on('error', reject)
  sent.on('response', (response) => {
    // Some error responses are plain text.
    const answered = (answer: string) =>
      resolve({ status: response.statusCode ?? 0, body: parsedJson(answer) ?? { error: answer } })
    answerIn(response).then(answered, reject)
  })
  sent.end(body && JSON.stringify(body))
  try {
    return await promise
  } catch (thrown) {
    throw failure(`PowerDNS does not answer: ${controlFailureOf(thrown)}`)
  }
}
