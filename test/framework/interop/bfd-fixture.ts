// SPDX-License-Identifier: Apache-2.0
/**
 * Helpers for the BFD interoperability tests: they read session state from the speaker, FRR and BIRD, and inject
 * network failures.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get } from 'node:http'
import { join } from 'node:path'
import type { LoggedProcess } from '../netns/logged-process.ts'
import type { NetnsHost } from '../netns/netns-host.ts'
import { pollUntil, SLOW_POLLING } from '../netns/poll.ts'
import { run } from '../netns/run-command.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'
import { FrrRouter } from '../routers/frr.ts'
import type { TestRouter } from '../routers/router.ts'
import type { BgpFixture } from './bgp-fixture.ts'

/** One peer in the speaker's /api/v1/peers response, limited to the fields that the tests use. */
export type SpeakerPeerStatus = Readonly<{
  name: string
  address: string | null
  state: string
  dialBlocker: Readonly<{ reason: string }> | null
  conflict: string | null
  flaps: number
  bfd: SpeakerBfdStatus | null
}>

type SpeakerBfdStatus = Readonly<{
  state: string
  intervalMs: number
  detectMs: number
  link: string | null
  portMismatch: string | null
  address: string
  upEvents: number
  downEvents: number
  echo: Readonly<{ intervalMs: number; detectMs: number }> | null
  lastDown: Readonly<{ reason: string }> | null
  counters: Readonly<{ controlIn: number; controlOut: number; echoIn: number; echoOut: number; looped: number }>
}>

export type SpeakerPeersResponse = Readonly<{
  peers: readonly SpeakerPeerStatus[]
  bfd: readonly (SpeakerBfdStatus & { peers: readonly string[] })[]
  bfdDropped: Readonly<Record<string, number>>
}>

/** One line of the speaker's JSON log. `atMs` is wall-clock time, so it can be compared with router logs. */
export type SpeakerLogEntry = Readonly<{
  atMs: number
  msg: string
  event?: string
  bgpPeer?: string
  bgpPeers?: string[]
}>

/** State of a BFD session as a router reports it, with the router's raw output in `text`. */
export type RouterBfdStatus = Readonly<{ isUp: boolean; text: string }>

/** Fetches the BGP peers and BFD sessions from the admin socket of the speaker on the given host. */
export async function fetchSpeakerPeers(hostName: string): Promise<SpeakerPeersResponse> {
  const socketPath = join(getSandboxDirectory() ?? '', `run-${hostName}`, 'speaker.sock')
  const request = get({ socketPath, path: '/api/v1/peers' })
  const [response] = await once(request, 'response')
  let body = ''
  for await (const chunk of response) body += String(chunk)
  return JSON.parse(body)
}

export async function fetchSpeakerPeer(hostName: string, name: string): Promise<SpeakerPeerStatus> {
  const { peers } = await fetchSpeakerPeers(hostName)
  const found = peers.find((entry) => entry.name === name)
  assert(found, `the speaker on ${hostName} has no peer ${name}`)
  return found
}

/** Polls the speaker until its status for the named peer satisfies the condition, and returns that status. */
export async function waitForSpeakerPeer(
  { host, name, describeState }: Readonly<{ host: string; name: string; describeState: () => string }>,
  condition: (peer: SpeakerPeerStatus) => boolean,
): Promise<SpeakerPeerStatus> {
  let seen: unknown
  const probe = async (): Promise<SpeakerPeerStatus | undefined> => {
    const { peers } = await fetchSpeakerPeers(host)
    const peer = peers.find((entry) => entry.name === name)
    seen = peer
    return peer && condition(peer) ? peer : undefined
  }
  return await pollUntil(probe, () => `${name} is ${JSON.stringify(seen)}. ${describeState()}`, SLOW_POLLING)
}

export function isBgpAndBfdUp({ state, bfd }: SpeakerPeerStatus): boolean {
  return state === 'Established' && bfd?.state === 'Up'
}

/**
 * Waits until BGP and BFD are up and a further BFD packet has arrived. Call it before breaking the path: silence that
 * begins just when BGP comes up is treated as a replaced BFD session, which gets 3 s to come back.
 */
export async function waitForStableBfd(target: Parameters<typeof waitForSpeakerPeer>[0]): Promise<void> {
  let first: SpeakerPeerStatus | null = null
  await waitForSpeakerPeer(target, (peer) => {
    if (!isBgpAndBfdUp(peer)) return false
    if (first?.flaps !== peer.flaps) first = peer
    return peer.bfd?.counters.controlIn !== first.bfd?.counters.controlIn
  })
}

/** Returns the speaker's log entries about the BGP and BFD sessions of one BGPPeer. */
export function readPeerLogEntries(fixture: BgpFixture, speaker: LoggedProcess, peer: string): SpeakerLogEntry[] {
  const lines = fixture.readLog(speaker).split('\n')
  return lines.flatMap((line) => {
    if (!line.includes(`"${peer}"`)) return []
    const { ts, ...entry }: Omit<SpeakerLogEntry, 'atMs'> & { ts: string } = JSON.parse(line)
    return entry.bgpPeer === peer || entry.bgpPeers?.includes(peer) ? [{ ...entry, atMs: Date.parse(ts) }] : []
  })
}

/** Waits for and returns the first log entry with the given event at or after `sinceMs` (wall clock). */
export async function waitForLogEvent(
  readEntries: () => readonly SpeakerLogEntry[],
  event: string,
  sinceMs: number,
): Promise<SpeakerLogEntry> {
  const probe = async () => readEntries().find((entry) => entry.event === event && entry.atMs >= sinceMs)
  return await pollUntil(probe, () => `no ${event} in ${JSON.stringify(readEntries(), null, 1)}`, SLOW_POLLING)
}

/** Returns the router's view of its BFD session with the given address. */
export async function fetchRouterBfdStatus(router: TestRouter, address: string): Promise<RouterBfdStatus> {
  if (router instanceof FrrRouter) {
    const sessions: readonly { peer: string; status: string }[] = JSON.parse(
      await router.runDaemonCommand('bfdd', 'show bfd peers json'),
    )
    const found = sessions.find(({ peer }) => peer === address)
    return { isUp: found?.status === 'up', text: JSON.stringify(found) }
  }
  const lines = (await router.runCommand('show bfd sessions')).split('\n')
  const found = lines.find((line) => line.startsWith(`${address} `)) ?? ''
  return { isUp: / Up /.test(found), text: found }
}

/** Scrapes, from the given host, the metrics of a speaker that runs with `--port 7472`. */
export async function scrapeSpeakerMetrics(host: NetnsHost, address: string): Promise<string> {
  const script = `console.log(await (await fetch('http://${address}:7472/metrics')).text())`
  return await host.run([process.execPath, '--input-type=module', '-e', script])
}

/** Adds nftables drop rules on the router's host. Each rule is a hook and a match, such as `input udp dport 3784`. */
export async function addDropRules(router: TestRouter, ...rules: readonly string[]): Promise<void> {
  const chains = rules.map((rule, index) => {
    const [, hook = '', match = ''] = /^(input|output|forward) (.*)$/.exec(rule) ?? []
    return `chain c${index} { type filter hook ${hook} priority 0; policy accept; ${match} drop; }`
  })
  await router.host.run(['nft', '-f', '-'], `table inet broken {\n${chains.join('\n')}\n}\n`)
}

export async function removeDropRules(router: TestRouter): Promise<void> {
  await router.host.run(['nft', 'delete', 'table', 'inet', 'broken'])
}

/** Sets a host's switch port up or down. Returns the wall-clock time in milliseconds just before the change. */
export async function setHostLinkState(name: string, state: 'up' | 'down'): Promise<number> {
  const atMs = Date.now()
  await run(['ip', 'link', 'set', name, state])
  return atMs
}
