// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import * as fc from 'fast-check'
import { type GossipConfig, LAN, WAN } from '../../../gossip/config.ts'
import { Fault } from '../../../lib/fault.ts'
import { createLog } from '../../../lib/log.ts'
import { SPEAKER_FLAGS } from '../../flags/daemon-flags.ts'
import { readFlags } from '../../flags/read-flags.ts'
import { type RingConfig, type RingFiles, readRingConfig, ringSettings } from './ring-config.ts'
import { parseRingFile } from './ring-config-file.ts'

const FILE = '/etc/metallb/memberlist/config.json'
const KEY_FILE = '/etc/ml_secret_key/secretkey'
const MEMBER = ['--ml-bindaddr=192.0.2.1', '--ml-labels=app=metallb,component=speaker']
const SECRET = ['--ml-secret-key-path=/etc/ml_secret_key']
/** The LAN preset in the format of config.json. */
const WHOLE: Readonly<Record<string, unknown>> = {
  TCPTimeout: '10s',
  IndirectChecks: 3,
  RetransmitMult: 4,
  SuspicionMult: 4,
  SuspicionMaxTimeoutMult: 6,
  PushPullInterval: '30s',
  ProbeTimeout: '500ms',
  ProbeInterval: '1s',
  DisableTcpPings: false,
  AwarenessMaxMultiplier: 8,
  GossipNodes: 3,
  GossipInterval: '200ms',
  GossipToTheDeadTime: '30s',
  GossipVerifyIncoming: true,
  GossipVerifyOutgoing: true,
  EnableCompression: true,
  HandoffQueueDepth: 1024,
  UDPBufferSize: 1400,
  QueueCheckInterval: '30s',
}
const without = (...keys: readonly string[]) =>
  Object.fromEntries(Object.entries(WHOLE).filter(([key]) => !keys.includes(key)))

type World = Readonly<{
  argv?: readonly string[]
  env?: Readonly<Record<string, string>>
  /** File contents by path, or an Error for a file that cannot be read. */
  files?: Readonly<Record<string, string | Error>>
  cpuLimitMillicores?: number
}>

async function read({ argv = MEMBER, env = {}, files = {}, cpuLimitMillicores }: World) {
  const { values } = readFlags(SPEAKER_FLAGS, argv, env)
  const lines: Readonly<{ level: string; msg: string }>[] = []
  const log = createLog('all', (line) => lines.push(JSON.parse(line)))
  const config = await readRingConfig(values, env, {
    files: filesOf(files),
    cpuLimitMillicores: cpuLimitMillicores ?? null,
    log,
  })
  return { config, lines: lines.map(({ level, msg }) => `${level}: ${msg}`) }
}

function filesOf(files: Readonly<Record<string, string | Error>>): RingFiles {
  return {
    read: async (path) => {
      const content = files[path]
      if (content instanceof Error) throw content
      return content === undefined ? null : new TextEncoder().encode(content)
    },
  }
}

const PLAIN = 'warn: the member list is not encrypted: there is no --ml-secret-key-path (METALLB_ML_SECRET_KEY_PATH)'
const file = (content: unknown) => ({ files: { [FILE]: JSON.stringify(content) } })
const warned = (about: string) => [`warn: ${about}`, PLAIN]

const GOSSIP: readonly [string, World, GossipConfig, readonly string[]][] = [
  ['only the required flags', {}, LAN, [PLAIN]],
  ['--ml-wan-config', { argv: [...MEMBER, '--ml-wan-config'] }, WAN, [PLAIN]],
  ['a complete config file', file(WHOLE), LAN, [PLAIN]],
  [
    'a config file that overrides --ml-wan-config',
    { ...file(WHOLE), argv: [...MEMBER, '--ml-wan-config'] },
    LAN,
    [PLAIN],
  ],
  [
    'a changed duration in the config file',
    file({ ...WHOLE, ProbeInterval: '1m30s' }),
    { ...LAN, probeIntervalMs: 90_000 },
    [PLAIN],
  ],
  [
    'a changed boolean in the config file',
    file({ ...WHOLE, DisableTcpPings: true }),
    { ...LAN, disableTcpPings: true },
    [PLAIN],
  ],
  [
    'config file keys in a different case',
    file({ ...without('GossipNodes'), gossipnodes: 9 }),
    { ...LAN, gossipNodes: 9 },
    [PLAIN],
  ],
  [
    'an interval that is disabled with "0"',
    file({ ...WHOLE, PushPullInterval: '0' }),
    { ...LAN, pushPullIntervalMs: 0 },
    [PLAIN],
  ],
  [
    'missing numbers and booleans, which become 0 and false',
    file(without('IndirectChecks', 'EnableCompression')),
    { ...LAN, indirectChecks: 0, enableCompression: false },
    warned(`${FILE} lacks IndirectChecks, EnableCompression: 0 or false counts, not a default`),
  ],
  [
    'a null value, which is treated as missing',
    file({ ...WHOLE, GossipNodes: null }),
    { ...LAN, gossipNodes: 0 },
    warned(`${FILE} lacks GossipNodes: 0 or false counts, not a default`),
  ],
  [
    'unknown keys in the config file',
    file({ ...WHOLE, SecretKey: 'x', constructor: 1 }),
    LAN,
    warned(`${FILE} has "SecretKey", "constructor", which nobody knows`),
  ],
  [
    'environment variables that override the config file',
    {
      ...file({ ...WHOLE, TCPTimeout: '1s' }),
      env: {
        MEMBERLIST_TCP_TIMEOUT: '11s',
        MEMBERLIST_PUSH_PULL_INTERVAL: '1m',
        MEMBERLIST_GOSSIP_INTERVAL: '100ms',
        MEMBERLIST_SUSPICION_MULT: '5',
        MEMBERLIST_PROBE_INTERVAL: '2s',
        MEMBERLIST_PROBE_TIMEOUT: '0.7s',
      },
    },
    {
      ...LAN,
      tcpTimeoutMs: 11_000,
      pushPullIntervalMs: 60_000,
      gossipIntervalMs: 100,
      suspicionMult: 5,
      probeIntervalMs: 2000,
      probeTimeoutMs: 700,
    },
    [PLAIN],
  ],
  ['an empty environment variable', { env: { MEMBERLIST_TCP_TIMEOUT: '' } }, LAN, [PLAIN]],
]
for (const [name, world, gossip, lines] of GOSSIP) {
  test(`readMemberlistConfig resolves the gossip settings with ${name}`, async () => {
    const { config, lines: said } = await read(world)
    assert.deepEqual(config?.gossip, gossip)
    assert.deepEqual(said, lines)
  })
}

const TIME = 'a duration such as "10s", from 1ms to 24h'
const VARIABLES: readonly [string, string, string][] = [
  ['MEMBERLIST_TCP_TIMEOUT', '10', `${TIME}; using 10s`],
  ['MEMBERLIST_TCP_TIMEOUT', '0s', `${TIME}; using 10s`],
  ['MEMBERLIST_TCP_TIMEOUT', '-1s', `${TIME}; using 10s`],
  ['MEMBERLIST_PROBE_TIMEOUT', '25h', `${TIME}; using 500ms`],
  ['MEMBERLIST_GOSSIP_INTERVAL', '1ns', `${TIME}, or "0"; using 200ms`],
  ['MEMBERLIST_PUSH_PULL_INTERVAL', 'often', `${TIME}, or "0"; using 30s`],
  ['MEMBERLIST_PROBE_INTERVAL', '\n', `${TIME}, or "0"; using 1s`],
  ['MEMBERLIST_SUSPICION_MULT', '4.5', 'a whole number from 1 to 1000; using 4'],
  ['MEMBERLIST_SUSPICION_MULT', '0', 'a whole number from 1 to 1000; using 4'],
]
for (const [name, text, rest] of VARIABLES) {
  test(`readMemberlistConfig warns about ${name}=${JSON.stringify(text)} and keeps the default`, async () => {
    const { config, lines } = await read({ env: { [name]: text } })
    assert.deepEqual(config?.gossip, LAN)
    assert.deepEqual(lines, warned(`${name} is ${JSON.stringify(text)}, which is not ${rest}`))
  })
}

test('readFlags warns about an invalid METALLB_ML_BIND_PORT and uses port 7946', async () => {
  const { values, warnings } = readFlags(SPEAKER_FLAGS, [], { METALLB_ML_BIND_PORT: '0' })
  const warning = 'METALLB_ML_BIND_PORT is "0", which is not a whole number from 1 to 65535; using 7946'
  assert.deepEqual([values['ml-bindport'], warnings], [7946, [warning]])
})

const broken = (content: string) => ({ files: { [FILE]: content } })
const REFUSED: readonly [string, World, RegExp][] = [
  [
    'a bind address that is not an IP address',
    { argv: [...MEMBER, '--ml-bindaddr=node-1'] },
    /^--ml-bindaddr .* is "node-1", which is no IP address$/,
  ],
  [
    'the unspecified IPv4 bind address',
    { argv: [...MEMBER, '--ml-bindaddr=0.0.0.0'] },
    /0\.0\.0\.0, by which nobody reaches .* status\.podIP$/,
  ],
  ['the unspecified IPv6 bind address', { argv: [...MEMBER, '--ml-bindaddr=::'] }, /is ::, by which nobody/],
  ['an IPv4 multicast bind address', { argv: [...MEMBER, '--ml-bindaddr=224.0.0.1'] }, /by which nobody/],
  ['a link-local bind address', { argv: [...MEMBER, '--ml-bindaddr=fe80::1'] }, /by which nobody/],
  ['an IPv6 multicast bind address', { argv: [...MEMBER, '--ml-bindaddr=ff02::1'] }, /by which nobody/],
  [
    'the same port for gossip and BFD',
    { argv: [...MEMBER, '--l2-watch-port=7946'] },
    /^--l2-watch-port and --ml-bindport are both 7946/,
  ],
  ['an empty config file', broken(''), /config\.json is no JSON: /],
  ['a truncated config file', broken('{"TCPTimeout": '), /config\.json is no JSON: /],
  ['a JSON array as the config file', broken('[]'), /config\.json is no JSON object$/],
  ['a deeply nested config file', broken('['.repeat(60_000)), /config\.json is no JSON/],
  [
    'a config file with missing durations',
    file(without('TCPTimeout', 'ProbeInterval')),
    /config\.json lacks TCPTimeout, ProbeInterval, a duration such as "10s" each$/,
  ],
  [
    'an empty JSON object as the config file',
    broken('{}'),
    /lacks TCPTimeout, PushPullInterval, ProbeTimeout, ProbeInterval, GossipInterval, Goss/,
  ],
  ['a null duration', file({ ...WHOLE, TCPTimeout: null }), /lacks TCPTimeout, a duration such as "10s"$/],
  [
    'a duration given as a number',
    file({ ...WHOLE, TCPTimeout: 10 }),
    /has TCPTimeout: 10, which is not a duration such as/,
  ],
  ['a duration without a unit', file({ ...WHOLE, TCPTimeout: '10' }), /has TCPTimeout: "10", which is not a duration/],
  ['a timeout of zero', file({ ...WHOLE, ProbeTimeout: '0s' }), /has ProbeTimeout: "0s", which is not/],
  [
    'a number given as a string',
    file({ ...WHOLE, GossipNodes: '3' }),
    /GossipNodes: "3", which is not a whole number from 0 to/,
  ],
  [
    'a fraction for an integer setting',
    file({ ...WHOLE, GossipNodes: 1.5 }),
    /has GossipNodes: 1\.5, which is not a whole number/,
  ],
  ['a negative number', file({ ...WHOLE, SuspicionMult: -1 }), /has SuspicionMult: -1, which is not/],
  ['a UDPBufferSize above 65535', file({ ...WHOLE, UDPBufferSize: 65_536 }), /UDPBufferSize: 65536, .* to 65535$/],
  [
    'a boolean given as a string',
    file({ ...WHOLE, EnableCompression: 'yes' }),
    /EnableCompression: "yes", which is not true or false$/,
  ],
  [
    'a long invalid value, truncating it in the message',
    file({ ...WHOLE, TCPTimeout: 'x'.repeat(500) }),
    /has TCPTimeout: "x{59}…, which/,
  ],
  ['an unreadable config file', { files: { [FILE]: new Error('EACCES') } }, /config\.json cannot be read: EACCES$/],
  [
    'a missing key file',
    { argv: [...MEMBER, ...SECRET] },
    /^the key of the member list is not there: \/etc\/ml_secret_key\/secretkey$/,
  ],
  [
    'an unreadable key file',
    { argv: [...MEMBER, ...SECRET], files: { [KEY_FILE]: new Error('EACCES') } },
    /^the key of the member list, \/etc\/ml_secret_key\/secretkey, cannot be read: EACCES$/,
  ],
  ['an empty key file', { argv: [...MEMBER, ...SECRET], files: { [KEY_FILE]: '' } }, /secretkey, is empty$/],
]
for (const [name, world, message] of REFUSED) {
  test(`readMemberlistConfig rejects ${name}`, async () => {
    await assert.rejects(read(world), (thrown) => {
      assert.ok(thrown instanceof Fault)
      assert.match(thrown.message, message)
      assert.equal(thrown.kind.code, thrown.message.startsWith('--') ? 'badRingConfig' : 'badRingFile')
      return true
    })
  })
}

const NOBODY = 'all nodes are assumed to run a speaker'
const OFF: readonly [string, readonly string[], string][] = [
  [
    'nothing',
    [],
    `warn: no member list without --ml-bindaddr (METALLB_ML_BIND_ADDR) and --ml-labels (METALLB_ML_LABELS): ${NOBODY}`,
  ],
  ['a bind address', MEMBER.slice(0, 1), `warn: no member list without --ml-labels (METALLB_ML_LABELS): ${NOBODY}`],
  ['labels', MEMBER.slice(1), `warn: no member list without --ml-bindaddr (METALLB_ML_BIND_ADDR): ${NOBODY}`],
  [
    'a manifest directory',
    ['--manifests=x'],
    `info: no member list without --ml-bindaddr (METALLB_ML_BIND_ADDR): ${NOBODY}`,
  ],
]
for (const [name, argv, line] of OFF) {
  test(`readMemberlistConfig disables the memberlist without reading files when given ${name} and no other flag`, async () => {
    const { config, lines } = await read({ argv, files: { [FILE]: 'broken' } })
    assert.equal(config, null)
    assert.deepEqual(lines, [line])
  })
}

/** Derives the expected gossip key: the first 32 bytes of the secret followed by the SHA-256 of the empty string. */
function keyOf(secret: string): Uint8Array {
  return Buffer.concat([Buffer.from(secret), createHash('sha256').digest()]).subarray(0, 32)
}
for (const [name, secret] of [
  ['a 22-character secret', 'abcdefghijklmnopqrstuv'],
  ['a secret longer than 32 bytes', 'x'.repeat(44)],
  ['a secret including its trailing newline', 'abc\n'],
] as const) {
  test(`readMemberlistConfig derives the gossip key from ${name}`, async () => {
    const { config, lines } = await read({ argv: [...MEMBER, ...SECRET], files: { [KEY_FILE]: secret } })
    assert.deepEqual(Buffer.from(config?.key ?? []), keyOf(secret))
    assert.deepEqual(lines, [])
  })
}

const INTERVALS = [
  { name: 'a CPU limit of 100m', flags: [], cpuLimitMillicores: 100, intervalMs: 100, warns: false },
  { name: 'a CPU limit of 25m', flags: [], cpuLimitMillicores: 25, intervalMs: 1000, warns: true },
  { name: '--ml-wan-config', flags: ['--ml-wan-config'], cpuLimitMillicores: 1000, intervalMs: 1000, warns: false },
  {
    name: 'an explicit interval, regardless of the CPU limit and --ml-wan-config',
    flags: ['--ml-wan-config', '--l2-watch-interval=200ms'],
    cpuLimitMillicores: 25,
    intervalMs: 200,
    warns: false,
  },
]
for (const { name, flags, cpuLimitMillicores, intervalMs, warns } of INTERVALS) {
  test(`readMemberlistConfig sets the failure detector interval to ${intervalMs} ms with ${name}`, async () => {
    const { config, lines } = await read({ argv: [...MEMBER, ...flags], cpuLimitMillicores })
    assert.equal(config?.watch?.intervalMs, intervalMs)
    assert.equal(
      lines.some((line) => line.startsWith('warn: the CPU limit is 25m')),
      warns,
    )
  })
}

const PLACES: readonly [string, readonly string[], Pick<RingConfig, 'bind' | 'watch'>][] = [
  [
    'the flags of the shipped manifests',
    MEMBER,
    { bind: { address: '192.0.2.1', port: 7946 }, watch: { intervalMs: 100, detectMult: 4, port: 7947 } },
  ],
  [
    'the memberlist on the default BFD port',
    [...MEMBER, '--ml-bindport=7947'],
    { bind: { address: '192.0.2.1', port: 7947 }, watch: { intervalMs: 100, detectMult: 4, port: 7949 } },
  ],
  [
    'a manifest directory and no labels',
    [
      '--manifests=x',
      '--ml-bindaddr=192.0.2.1',
      '--ml-bindport=17946',
      '--l2-watch-interval=50ms',
      '--l2-watch-port=1',
    ],
    { bind: { address: '192.0.2.1', port: 17_946 }, watch: { intervalMs: 50, detectMult: 4, port: 1 } },
  ],
  [
    'a non-canonical IPv6 address and BFD disabled',
    ['--ml-bindaddr=2001:DB8:0::1', '--ml-labels=a=b', '--l2-watch-interval=0', '--l2-watch-port=7946'],
    { bind: { address: '2001:db8::1', port: 7946 }, watch: null },
  ],
]
for (const [name, argv, { bind, watch }] of PLACES) {
  test(`readMemberlistConfig resolves the bind address and BFD settings with ${name}`, async () => {
    const { config } = await read({ argv })
    assert.deepEqual([config?.bind, config?.watch], [bind, watch])
  })
}

test('formatMemberlistSettings lists the settings without the encryption key', async () => {
  const { config } = await read({ argv: [...MEMBER, ...SECRET], files: { [KEY_FILE]: 'secret' } })
  assert.ok(config)
  const timers = { tcpTimeout: '10s', pushPullInterval: '30s', gossipInterval: '200ms', suspicionMult: 4 }
  const probes = { probeInterval: '1s', probeTimeout: '500ms' }
  const watch = { watchInterval: '100ms', watchPort: 7947 }
  const expected = { bind: '192.0.2.1:7946', encryption: 'AES-GCM', ...timers, ...probes, ...watch }
  assert.deepEqual(ringSettings(config), expected)
  const off = ringSettings({ ...config, key: null, watch: null, bind: { address: '2001:db8::1', port: 1 } })
  const { bind, encryption, watchInterval, watchPort } = off
  assert.deepEqual([bind, encryption, watchInterval, watchPort], ['[2001:db8::1]:1', 'none', 'off', 'off'])
})

const scratch = mkdtempSync(join(tmpdir(), 'metallb-ring-'))
after(() => rmSync(scratch, { recursive: true }))

/**
 * Reads the configuration from the real filesystem, as the speaker does. The preset applies if the default config file
 * does not exist.
 */
async function fromDisk(directory: string): Promise<RingConfig | null> {
  const { values } = readFlags(SPEAKER_FLAGS, [...MEMBER, `--ml-secret-key-path=${directory}`], {})
  return await readRingConfig(values, {}, { log: createLog('none') })
}

test('readMemberlistConfig follows the symlinks of a Secret volume', async () => {
  mkdirSync(join(scratch, '..data-1'))
  writeFileSync(join(scratch, '..data-1/secretkey'), 'abc')
  symlinkSync('..data-1', join(scratch, '..data'))
  symlinkSync('..data/secretkey', join(scratch, 'secretkey'))
  assert.deepEqual(Buffer.from((await fromDisk(scratch))?.key ?? []), keyOf('abc'))
})

test('readMemberlistConfig rejects a key path that is a directory, too large or missing, and names the path', async () => {
  const place = (name: string) => join(scratch, name, 'secretkey')
  mkdirSync(place('directory'), { recursive: true })
  mkdirSync(join(scratch, 'large'))
  writeFileSync(place('large'), Buffer.alloc(65_537, 'x'))
  await assert.rejects(fromDisk(join(scratch, 'directory')), /directory\/secretkey, cannot be read: EISDIR/)
  await assert.rejects(fromDisk(join(scratch, 'large')), /cannot be read: it is larger than 65536 bytes$/)
  await assert.rejects(fromDisk(join(scratch, 'nowhere')), /nowhere\/secretkey$/)
})

/** Returns whether parsing the text yields either numbers that timers and queues accept, or an error message. */
function isUsable(text: string): boolean {
  const reading = parseRingFile(text)
  if (!reading.ok) return reading.flaw !== ''
  const numbers = Object.values(reading.gossip).filter((value) => typeof value === 'number')
  return numbers.every((value) => value >= 0 && value < 2 ** 31)
}

test('parseMemberlistConfigFile returns usable settings or an error message for any input', () => {
  const value = fc.oneof(fc.constant('10s'), fc.boolean(), fc.nat(70_000), fc.jsonValue())
  const knobs = fc.record(Object.fromEntries(Object.keys(WHOLE).map((key) => [key, value])), { requiredKeys: [] })
  fc.assert(fc.property(fc.oneof(fc.string(), fc.json()), isUsable))
  fc.assert(fc.property(knobs, (given) => isUsable(JSON.stringify({ ...WHOLE, ...given }))))
  const whole = JSON.stringify(WHOLE)
  for (let length = 0; length < whole.length; length++) assert.equal(parseRingFile(whole.slice(0, length)).ok, false)
})
