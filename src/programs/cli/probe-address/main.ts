// SPDX-License-Identifier: Apache-2.0
/**
 * Implements `metallb probe-address`, which connects to an address many times per second and reports the longest
 * outage. It sends raw frames to bypass netfilter: on a cluster node, kube-proxy would route a normal connection
 * directly to the Pods, so it would succeed even if no node announced the address.
 */
import { setInterval } from 'node:timers/promises'
import { numberOf } from '../../../l2/protocol.ts'
import { Fault } from '../../../lib/fault.ts'
import { parseIp } from '../../../lib/ip.ts'
import type { AnswerPort } from '../../../lib/neighbors.ts'
import { writeText } from '../../../lib/output.ts'
import { openTcpPort } from '../../../os/answer-port.ts'
import { openLinks } from '../../../os/links.ts'
import { usage } from '../exit.ts'
import { acceptedPort, type End, encodeSegment } from './syn.ts'
import { findWay, type Way } from './way.ts'

/**
 * Flags of `probe-address`: `for` is the duration in seconds, and `every` is the interval between attempts in
 * milliseconds.
 */
export type ProbeOptions = Readonly<{ for: number; every: number }>

/**
 * Time within which a SYN must be acknowledged. After it, a client would give up or retransmit the SYN, which would
 * hide the loss.
 */
const ACCEPTED_WITHIN_MS = 1000
const FIRST_PORT = 32_768
const PORTS = 28_000

/** One TCP connection attempt: when it was sent, in milliseconds on an arbitrary clock, and whether it was accepted. */
export type Attempt = { readonly atMs: number; isAccepted: boolean }

/**
 * Probes the endpoint and prints a summary such as `1500 connections, 3 failed, longest gap 40 ms`. Throws an
 * OperationalError if no attempt succeeds.
 */
export async function main(place: string, options: ProbeOptions): Promise<void> {
  const { ip, port } = placeOf(place)
  const links = openLinks()
  // In a speaker Pod, the memberlist bind address is the node's address.
  const way = await findWay(ip, links.list(), process.env['METALLB_ML_BIND_ADDR'] ?? null)
  links.close()
  const tcp = openTcpPort(ip, way.link)
  const from = { mac: way.link.mac ?? '', ip: numberOf(way.source) }
  const questions = await ask({ way, tcp, from, to: { ip, port } }, options)
  tcp.close()
  way.close()
  const failed = questions.filter(({ isAccepted }) => !isAccepted).length
  if (failed === questions.length) throw new Fault({ code: 'refused' }, `${place} accepts no connection`)
  writeText(`${questions.length} connections, ${failed} failed, longest gap ${longestGapMs(questions)} ms\n`)
}

type Line = Readonly<{ way: Way; tcp: AnswerPort; from: Omit<End, 'port'>; to: Omit<End, 'mac'> }>

async function ask({ way, tcp, from, to }: Line, options: ProbeOptions): Promise<readonly Attempt[]> {
  const questions: Attempt[] = []
  const untilMs = performance.now() + options.for * 1000
  let [heardMs, askedMs] = [performance.now(), 0]
  for await (const _ of setInterval(options.every)) {
    const nowMs = performance.now()
    for (let frame = tcp.receive(); frame; frame = tcp.receive()) {
      const port = acceptedPort(frame)
      const question = port === null ? undefined : questions[indexOf(port, questions.length)]
      if (port !== null) tcp.send(encodeSegment('reset', { ...from, port }, { ...to, mac: way.mac }))
      if (!question || nowMs - question.atMs > ACCEPTED_WITHIN_MS) continue
      question.isAccepted = true
      heardMs = nowMs
    }
    way.follow()
    if (nowMs - heardMs > ACCEPTED_WITHIN_MS && nowMs - askedMs > ACCEPTED_WITHIN_MS) {
      way.ask()
      askedMs = nowMs
    }
    if (nowMs > untilMs + ACCEPTED_WITHIN_MS) break
    if (nowMs > untilMs) continue // Stop sending, but wait for the replies that are still in flight.
    const port = FIRST_PORT + (questions.length % PORTS)
    questions.push({ atMs: nowMs, isAccepted: false })
    tcp.send(encodeSegment('open', { ...from, port }, { ...to, mac: way.mac }))
  }
  return questions
}

/** Returns the index of the latest of `count` attempts that used the given source port. */
function indexOf(port: number, count: number): number {
  const first = port - FIRST_PORT
  return first + Math.floor((count - 1 - first) / PORTS) * PORTS
}

function placeOf(place: string): Omit<End, 'mac'> {
  const [, address = '', port = ''] = /^(.+):(\d+)$/.exec(place) ?? []
  const ip = parseIp(address)
  if (ip?.family !== 'ipv4' || Number(port) < 1 || Number(port) > 65_535)
    throw usage(`${place} is no IPv4 address with a port, such as 192.0.2.1:80`)
  return { ip: Number(ip.bits), port: Number(port) }
}

/**
 * Returns the longest outage in milliseconds, measured from the last accepted attempt before a loss to the next
 * accepted attempt. Losses at the start or end are measured to the first or last attempt. Returns 0 if no attempt was
 * lost.
 */
export function longestGapMs(attempts: readonly Readonly<Attempt>[]): number {
  let longest = 0
  let sinceMs = attempts[0]?.atMs ?? 0
  let hasLost = false
  for (const { atMs, isAccepted } of attempts) {
    if (!isAccepted) hasLost = true
    if (hasLost) longest = Math.max(longest, atMs - sinceMs)
    if (!isAccepted) continue
    sinceMs = atMs
    hasLost = false
  }
  return Math.round(longest)
}
