// SPDX-License-Identifier: Apache-2.0
/**
 * Client for the HTTP API of one PowerDNS Pod. It keeps its connection alive, because a TLS handshake takes longer than
 * a request.
 */

import { Agent } from 'node:http'
import { Socket } from 'node:net'
import * as v from 'valibot'
import { getErrorMessage, OperationalError } from '../../../../lib/errors.ts'
import type { Log } from '../../../../lib/log.ts'
import { tryParseJson } from '../../../../lib/unstructured.ts'
import { lenientObject, listOf, Numeric, RawText } from '../../../../model/schema.ts'
import { fetchText } from '../../../../server/http-client.ts'
import type { DnsRecordSet } from '../../policy/dns-zone-records.ts'
import {
  type DnsOrHaproxyControlClient,
  describeControlPortError,
  MAX_RESPONSE_MIB,
} from './dns-haproxy-control-client.ts'

type ApiResponse = Readonly<{ status: number; body: unknown }>
type Method = 'GET' | 'POST' | 'PATCH'

/** Request timeout. It is generous because one request may contain a whole zone. */
const TIMEOUT_MS = 10_000
/** Lowest HTTP status that comes from the proxy on the control port and not from PowerDNS (RFC 9110 §15.6.3). */
const MIN_PROXY_ERROR_STATUS = 502
const MAX_REASON_LENGTH = 200

const RecordSet = lenientObject({
  name: RawText,
  type: RawText,
  ttl: Numeric,
  records: listOf(lenientObject({ content: RawText })),
})
const Zone = lenientObject({ rrsets: listOf(RecordSet) })
const ZoneSerial = lenientObject({ serial: Numeric })
const ErrorBody = lenientObject({ error: RawText })

/**
 * Reads and writes zones through the HTTP API of one PowerDNS Pod. Its methods throw OperationalError `dnsUnreachable`.
 */
export class PowerDnsClient {
  readonly #port: DnsOrHaproxyControlClient
  readonly #log: Pick<Log, 'warn'> | undefined
  #lastLoggedError = ''
  readonly #agent = new Agent({ keepAlive: true })

  /**
   * `log` receives the messages with which PowerDNS rejects requests. These messages may contain hostnames of any
   * namespace, so thrown errors do not include them.
   */
  constructor(port: DnsOrHaproxyControlClient, log?: Pick<Log, 'warn'>) {
    this.#port = port
    this.#log = log

    // Send the requests through the mutual TLS connection to the control port. Returning undefined makes the agent wait
    // for the callback, whose type requires a socket even in case of an error.
    this.#agent.createConnection = (_, onOpen) => {
      port.open().then(
        (socket) => onOpen?.(null, socket),
        (error: unknown) => onOpen?.(createDnsError(getErrorMessage(error)), new Socket()),
      )
      return undefined
    }
  }

  /**
   * Returns the serial number of a zone, which each change increments, or null if the server does not have the zone.
   */
  async getSerial(zone: string): Promise<number | null> {
    const { status, body } = await this.#request('GET', `/${zone}.?rrsets=false`)
    return status === 404 ? null : v.parse(ZoneSerial, body).serial
  }

  /** Returns all record sets of a zone, or null if the server does not have the zone. */
  async readZone(zone: string): Promise<readonly DnsRecordSet[] | null> {
    const { status, body } = await this.#request('GET', `/${zone}.`)
    if (status === 404) return null
    return v.parse(Zone, body).rrsets.map(({ name, type, ttl, records }) => ({
      name,
      type,
      ttlSeconds: ttl,
      contents: records.map(({ content }) => content),
    }))
  }

  /** Creates a zone with all its record sets in one request, so that no hostname gets NXDOMAIN in the meantime. */
  async createZone(zone: string, sets: readonly DnsRecordSet[]): Promise<void> {
    await this.#request('POST', '', {
      name: `${zone}.`,
      kind: 'Native',
      nameservers: [],
      rrsets: sets.map(serializeRecordSet),
    })
  }

  /** Replaces record sets of a zone atomically. A set without contents is deleted. */
  async patchZone(zone: string, sets: readonly DnsRecordSet[]): Promise<void> {
    const rrsets = sets.map((set) => ({
      ...serializeRecordSet(set),
      changetype: set.contents.length > 0 ? 'REPLACE' : 'DELETE',
    }))
    const { status } = await this.#request('PATCH', `/${zone}.`, { rrsets })
    if (status === 404) throw createDnsError(`PowerDNS does not have the zone ${zone} any more`)
  }

  /** Sends a request to the PowerDNS zones API. Throws OperationalError unless the response is a success or 404. */
  async #request(method: Method, path: string, body?: object): Promise<ApiResponse> {
    const config = await this.#port.readKeyFile('pdns.conf')
    const key = /^\s*api-key\s*=\s*([!-~]+)\s*$/m.exec(config)?.[1]
    if (key === undefined) {
      throw createDnsError(
        "pdns.conf in the control keys has no 'api-key=…' line, which is required to authenticate to PowerDNS",
      )
    }

    const response = await send({ method, agent: this.#agent, path, key, body })
    if (response.status === 401) {
      throw createDnsError('PowerDNS rejected the API key; if the Secret has changed, restart the Pod')
    }
    if (response.status >= MIN_PROXY_ERROR_STATUS) {
      throw createDnsError('PowerDNS is not responding: its control port cannot reach it')
    }

    if (response.status >= 300 && response.status !== 404) {
      const reason = v.parse(ErrorBody, response.body).error.slice(0, MAX_REASON_LENGTH)
      if (reason !== this.#lastLoggedError) this.#log?.warn(`PowerDNS rejected a request: ${reason}`)
      this.#lastLoggedError = reason
      throw createDnsError(
        `PowerDNS responded with status ${response.status}; see the log of the fleet controller for the reason`,
      )
    }

    return response
  }
}

function createDnsError(message: string): OperationalError<{ code: 'dnsUnreachable' }> {
  return new OperationalError({ code: 'dnsUnreachable' }, message)
}

function serializeRecordSet({ name, type, ttlSeconds, contents }: DnsRecordSet): object {
  return { name, type, ttl: ttlSeconds, records: contents.map((content) => ({ content, disabled: false })) }
}

type ApiRequest = Readonly<{ method: Method; agent: Agent; path: string; key: string; body: object | undefined }>

async function send({ method, agent, path, key, body }: ApiRequest): Promise<ApiResponse> {
  try {
    const { status, text } = await fetchText({
      agent,
      method,
      path: `/api/v1/servers/localhost/zones${path}`,
      headers: { 'X-API-Key': key, 'Content-Type': 'application/json' },
      body: body && JSON.stringify(body),
      timeoutMs: TIMEOUT_MS,
      maxBytes: MAX_RESPONSE_MIB * 2 ** 20,
    })
    if (text === null) throw new Error(`its response is larger than ${MAX_RESPONSE_MIB} MiB`)
    // Some error responses are plain text.
    return { status, body: tryParseJson(text) ?? { error: text } }
  } catch (error) {
    throw createDnsError(`PowerDNS is not responding: ${describeControlPortError(error)}`)
  }
}
