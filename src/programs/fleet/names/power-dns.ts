// SPDX-License-Identifier: Apache-2.0
/** Client of the HTTP API of one PowerDNS. It keeps its connection: a handshake of TLS takes longer than a request. */

import { Agent, request } from 'node:http'
import { Socket } from 'node:net'
import type { RecordSet } from '../../../fleet/zone.ts'
import { Fault, reasonOf } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import { fieldAt, listAt, parsedJson, textAt } from '../../../lib/unchecked.ts'
import { answerIn, type ControlPort, controlFailureOf } from '../servers/control-port.ts'

type Answer = Readonly<{ status: number; body: unknown }>
type Method = 'GET' | 'POST' | 'PATCH'

/** A whole zone may be in one request. */
const TIMEOUT_MS = 10_000
/** From this status on, the answer is not from PowerDNS (RFC 9110, section 15.6.3). */
const FIRST_OF_CONTROL_PORT = 502
const LONGEST_REASON = 200

export class PowerDns {
  readonly #port: ControlPort
  readonly #log: Pick<Log, 'warn'> | undefined
  #lastRefusal = ''
  readonly #agent = new Agent({ keepAlive: true })

  /** `log` gets the reasons for which PowerDNS refuses a request. They may name hostnames of any namespace, so no Fault has them. */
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

  /** The serial number, which each change increases; null: the server does not have this zone. */
  async serialOf(zone: string): Promise<number | null> {
    const { status, body } = await this.#ask('GET', `/${zone}.?rrsets=false`)
    return status === 404 ? null : Number(fieldAt(body, 'serial'))
  }

  /** All records; null: the server does not have this zone. */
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

  /** The zone appears with all its names, so none of them is denied meanwhile. */
  async create(zone: string, sets: readonly RecordSet[]): Promise<void> {
    await this.#ask('POST', '', { name: `${zone}.`, kind: 'Native', nameservers: [], rrsets: sets.map(written) })
  }

  /** All changes are made at once, or none. A set without contents is removed. */
  async change(zone: string, sets: readonly RecordSet[]): Promise<void> {
    const rrsets = sets.map((set) => ({ ...written(set), changetype: set.contents.length > 0 ? 'REPLACE' : 'DELETE' }))
    const { status } = await this.#ask('PATCH', `/${zone}.`, { rrsets })
    if (status === 404) throw failure(`PowerDNS does not have the zone ${zone} any more`)
  }

  /** Throws Fault, unless the answer is a success, or says that there is no such zone. */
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
    // Some refusals are plain text.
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
