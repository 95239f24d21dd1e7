// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the settings of the speakers' member list: a preset or MetalLB's file, then single settings from variables; the
 * key that encrypts it; and the watch that our speakers run beside it.
 */
import { constants } from 'node:fs'
import { open } from 'node:fs/promises'
import { join } from 'node:path'
import { type GossipConfig, LAN, WAN } from '../../../gossip/config.ts'
import { ringKey } from '../../../gossip/crypto.ts'
import { Fault, reasonOf } from '../../../lib/fault.ts'
import { formatIp, type Ip, parseIp } from '../../../lib/ip.ts'
import type { Log } from '../../../lib/log.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import type { SpeakerFlags } from '../../flags/daemon-flags.ts'
import { durationWanted, parseRingFile, ringDuration } from './ring-config-file.ts'

export type RingConfig = Readonly<{
  gossip: GossipConfig
  /** Where this member listens, by UDP and TCP, and which address it tells others. */
  bind: SocketAddress
  /** Null: no encryption. */
  key: Uint8Array | null
  /** Null: the watch is off. `port` is the UDP port at the address of `bind`. */
  watch: Readonly<{ intervalMs: number; detectMult: number; port: number }> | null
}>

/** `badRingFile`: the file may be repaired in place. `badRingConfig`: a flag is wrong. */
export type RingFault = Readonly<{ code: 'badRingConfig' | 'badRingFile' }>

/** Reads the two files. */
export type RingFiles = Readonly<{
  /** The content; null if there is no such file. Rejects with an Error if it cannot be read. */
  read(path: string): Promise<Uint8Array | null>
}>

/** The flags that are read here. */
export type RingFlags = Pick<
  SpeakerFlags,
  | 'manifests'
  | 'ml-bindaddr'
  | 'ml-bindport'
  | 'ml-labels'
  | 'ml-secret-key-path'
  | 'ml-wan-config'
  | 'l2-watch-interval'
  | 'l2-watch-port'
>

const RING_FILE = '/etc/metallb/memberlist/config.json'
const SECRET = 'secretkey'
const MOST_BYTES = 65_536
/** After this number of missed packets of the watch, a speaker is declared dead. */
const DETECT_MULT = 4
const DETECTOR_PORT = 7947
/** Used if the memberlist has the usual port. The fleet controller has 7948. */
const ALTERNATE_DETECTOR_PORT = 7949
const DETECTOR_INTERVAL_MS = 100
/** A failure is then detected after 4 s, about as late as in MetalLB. */
const SLOW_DETECTOR_INTERVAL_MS = 1000
/** With a lower CPU limit, the kernel throttles a speaker for longer than the usual detection time. */
const MIN_FAST_DETECTION_MILLICORES = 100

/**
 * Environment variables that each change one setting of the member list, after the flags and the file. They have the
 * names that guides use. `zero`: whether a time may be 0; null for a count.
 */
export const RING_VARIABLES = [
  { name: 'MEMBERLIST_TCP_TIMEOUT', field: 'tcpTimeoutMs', zero: 'refused' },
  { name: 'MEMBERLIST_PUSH_PULL_INTERVAL', field: 'pushPullIntervalMs', zero: 'off' },
  { name: 'MEMBERLIST_GOSSIP_INTERVAL', field: 'gossipIntervalMs', zero: 'off' },
  { name: 'MEMBERLIST_SUSPICION_MULT', field: 'suspicionMult', zero: null },
  { name: 'MEMBERLIST_PROBE_INTERVAL', field: 'probeIntervalMs', zero: 'off' },
  { name: 'MEMBERLIST_PROBE_TIMEOUT', field: 'probeTimeoutMs', zero: 'refused' },
] as const

/** `cpuLimitMillicores` is the CPU limit of this process; null: there is none. */
type ReadOptions = Readonly<{ files?: RingFiles; cpuLimitMillicores?: number | null; log: Log }>

/**
 * Returns null if there is no member list, and logs why. As in MetalLB, a member list needs our own address and the
 * labels of the other speakers; in a directory the speakers are found by their Nodes. Throws RingFault for wrong
 * settings, and has logged nothing then: a member that ignored them would become a second owner of addresses.
 */
export async function readRingConfig(
  flags: RingFlags,
  env: Readonly<Record<string, string | undefined>>,
  { files = RING_FILES, cpuLimitMillicores = null, log }: ReadOptions,
): Promise<RingConfig | null> {
  const isDirectory = flags.manifests !== ''
  const missing = [
    ...(flags['ml-bindaddr'] === '' ? ['--ml-bindaddr (METALLB_ML_BIND_ADDR)'] : []),
    ...(isDirectory || flags['ml-labels'] !== '' ? [] : ['--ml-labels (METALLB_ML_LABELS)']),
  ]
  if (missing.length > 0) {
    const line = `no member list without ${missing.join(' and ')}: all nodes are assumed to run a speaker`
    if (isDirectory) log.info(line)
    else log.warn(line)
    return null
  }
  const bind = { address: addressOf(flags['ml-bindaddr']), port: flags['ml-bindport'] }
  const isThrottled = cpuLimitMillicores !== null && cpuLimitMillicores < MIN_FAST_DETECTION_MILLICORES
  const watch = watchOf(flags, isThrottled)
  const { gossip: written, warnings } = await fromFile(flags, files)
  const key = await keyOf(flags['ml-secret-key-path'], files)
  for (const warning of warnings) log.warn(`${RING_FILE} ${warning}`)
  const gossip = withRingVariables(written, env, log)
  if (!key) log.warn('the member list is not encrypted: there is no --ml-secret-key-path (METALLB_ML_SECRET_KEY_PATH)')
  if (isThrottled && flags['l2-watch-interval'] === null) {
    const detection = ringDurationText(SLOW_DETECTOR_INTERVAL_MS * DETECT_MULT)
    log.warn(
      `the CPU limit is ${cpuLimitMillicores}m, so a failure of this node is detected only after ${detection}; raise the limit to ${MIN_FAST_DETECTION_MILLICORES}m or more for a fast failover`,
    )
  }
  return { gossip, bind, key, watch }
}

function addressOf(text: string): string {
  const ip = parseIp(text)
  if (!ip) throw bad(`--ml-bindaddr (METALLB_ML_BIND_ADDR) is ${JSON.stringify(text)}, which is no IP address`)
  if (ip.bits !== 0n && !isNobodysOwn(ip)) return formatIp(ip)
  const message = `--ml-bindaddr (METALLB_ML_BIND_ADDR) is ${text}, by which nobody reaches this node`
  throw bad(`${message}: give the node's own address, in a Pod status.podIP`)
}

/** Multicast and reserved addresses, and link-local IPv6 addresses, which mean nothing without their link. */
function isNobodysOwn({ family, bits }: Ip): boolean {
  if (family === 'ipv4') return bits >> 28n >= 0xen
  return bits >> 120n === 0xffn || bits >> 118n === 0x3fan
}

type Settings = Readonly<{ gossip: GossipConfig; warnings: readonly string[] }>

async function fromFile(flags: RingFlags, files: RingFiles): Promise<Settings> {
  const bytes = await files.read(RING_FILE).catch((thrown: unknown) => {
    throw badFile(`${RING_FILE} cannot be read: ${reasonOf(thrown)}`, thrown)
  })
  if (bytes === null) return { gossip: flags['ml-wan-config'] ? WAN : LAN, warnings: [] }
  const reading = parseRingFile(new TextDecoder().decode(bytes))
  if (!reading.ok) throw badFile(`${RING_FILE} ${reading.flaw}`)
  return reading
}

/** Applies the variables to the settings. A wrong one causes a warning, since it may be set for a whole cluster. */
function withRingVariables(
  gossip: GossipConfig,
  env: Readonly<Record<string, string | undefined>>,
  log: Log,
): GossipConfig {
  const changed: Partial<Record<(typeof RING_VARIABLES)[number]['field'], number>> = {}
  for (const { name, field, zero } of RING_VARIABLES) {
    const text = env[name] ?? ''
    if (text === '') continue
    const value = zero === null ? suspicionMultOf(text) : ringDuration(text, zero)
    if (value !== undefined) changed[field] = value
    else {
      const wanted = zero === null ? 'a whole number from 1 to 1000' : durationWanted(zero)
      const kept = zero === null ? gossip[field] : ringDurationText(gossip[field])
      log.warn(`${name} is ${JSON.stringify(text)}, which is not ${wanted}; using ${kept}`)
    }
  }
  return { ...gossip, ...changed }
}

function suspicionMultOf(text: string): number | undefined {
  const value = /^\d{1,4}$/.test(text) ? Number(text) : 0
  return value >= 1 && value <= 1000 ? value : undefined
}

/** As a user would write it: `10s`, `200ms`; `off` for 0. */
export function ringDurationText(ms: number): string {
  if (ms === 0) return 'off'
  return ms % 1000 === 0 ? `${ms / 1000}s` : `${ms}ms`
}

/** The secret is all bytes of the file, with a newline at the end if there is one, as for MetalLB's members. */
async function keyOf(directory: string, files: RingFiles): Promise<Uint8Array | null> {
  if (directory === '') return null
  const path = join(directory, SECRET)
  const secret = await files.read(path).catch((thrown: unknown) => {
    throw badFile(`the key of the member list, ${path}, cannot be read: ${reasonOf(thrown)}`, thrown)
  })
  if (secret === null) throw badFile(`the key of the member list is not there: ${path}`)
  if (secret.length === 0) throw badFile(`the key of the member list, ${path}, is empty`)
  return ringKey(secret)
}

function watchOf(flags: RingFlags, isThrottled: boolean): RingConfig['watch'] {
  const expectsDelays = isThrottled || flags['ml-wan-config']
  const intervalMs = flags['l2-watch-interval'] ?? (expectsDelays ? SLOW_DETECTOR_INTERVAL_MS : DETECTOR_INTERVAL_MS)
  const port =
    flags['l2-watch-port'] ?? (flags['ml-bindport'] === DETECTOR_PORT ? ALTERNATE_DETECTOR_PORT : DETECTOR_PORT)
  if (intervalMs === 0) return null
  if (port === flags['ml-bindport'])
    throw bad(`--l2-watch-port and --ml-bindport are both ${port}: both are UDP; change or remove --l2-watch-port`)
  return { intervalMs, detectMult: DETECT_MULT, port }
}

/** The settings as text, for the log line at the start and for `--memberlist-debug`. The key is not included. */
export function ringSettings({ gossip, bind, key, watch }: RingConfig): Readonly<Record<string, string | number>> {
  const { address, port } = bind
  return {
    bind: address.includes(':') ? `[${address}]:${port}` : `${address}:${port}`,
    encryption: key ? 'AES-GCM' : 'none',
    tcpTimeout: ringDurationText(gossip.tcpTimeoutMs),
    pushPullInterval: ringDurationText(gossip.pushPullIntervalMs),
    gossipInterval: ringDurationText(gossip.gossipIntervalMs),
    suspicionMult: gossip.suspicionMult,
    probeInterval: ringDurationText(gossip.probeIntervalMs),
    probeTimeout: ringDurationText(gossip.probeTimeoutMs),
    watchInterval: watch ? ringDurationText(watch.intervalMs) : 'off',
    watchPort: watch ? watch.port : 'off',
  }
}

/** Reads from disk, without waiting for a pipe. Follows links: Kubernetes mounts Secrets and ConfigMaps with them. */
const RING_FILES: RingFiles = {
  async read(path) {
    const file = await open(path, constants.O_RDONLY | constants.O_NONBLOCK).catch(noneIfMissing)
    if (file === null) return null
    try {
      const bytes = Buffer.alloc(MOST_BYTES + 1)
      let length = 0
      for (let more = 1; more > 0 && length < bytes.length; length += more)
        more = (await file.read(bytes, length, bytes.length - length)).bytesRead
      if (length > MOST_BYTES) throw new Error(`it is larger than ${MOST_BYTES} bytes`)
      return bytes.subarray(0, length)
    } finally {
      await file.close()
    }
  },
}

function noneIfMissing(thrown: unknown): null {
  if (Reflect.get(Object(thrown), 'code') === 'ENOENT') return null
  throw thrown
}

function bad(message: string): Fault<RingFault> {
  return new Fault({ code: 'badRingConfig' }, message)
}

function badFile(message: string, cause?: unknown): Fault<RingFault> {
  return new Fault({ code: 'badRingFile' }, message, cause)
}
