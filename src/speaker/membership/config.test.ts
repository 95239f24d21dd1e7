// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import * as fc from 'fast-check'
import { SPEAKER_FLAGS } from '../../flags/daemon-flags.ts'
import { parseFlags } from '../../flags/parse.ts'
import { type GossipConfig, LAN_GOSSIP_CONFIG, WAN_GOSSIP_CONFIG } from '../../gossip/config.ts'
import { OperationalError } from '../../lib/errors.ts'
import { createLog } from '../../lib/log.ts'
import {
  formatMemberlistSettings,
  type MemberlistConfig,
  type MemberlistFileReader,
  readMemberlistConfig,
} from './config.ts'
import { parseMemberlistConfigFile } from './config-file.ts'

const FILE = '/etc/metallb/memberlist/config.json'
const KEY_FILE = '/etc/ml_secret_key/secretkey'
const MEMBER = ['--ml-bindaddr=192.0.2.1', '--ml-labels=app=metallb,component=speaker']
const SECRET = ['--ml-secret-key-path=/etc/ml_secret_key']
/** The LAN preset in the format of config.json. */
const FULL_CONFIG: Readonly<Record<string, unknown>> = {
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
const omitKeys = (...keys: readonly string[]) =>
  Object.fromEntries(Object.entries(FULL_CONFIG).filter(([key]) => !keys.includes(key)))

type ConfigInput = Readonly<{
  argv?: readonly string[]
  env?: Readonly<Record<string, string>>
  /** File contents by path, or an Error for a file that cannot be read. */
  files?: Readonly<Record<string, string | Error>>
  cpuLimitMillicores?: number
}>

async function read({ argv = MEMBER, env = {}, files = {}, cpuLimitMillicores }: ConfigInput) {
  const { values } = parseFlags(SPEAKER_FLAGS, argv, env)
  const lines: Readonly<{ level: string; msg: string }>[] = []
  const log = createLog('all', (line) => lines.push(JSON.parse(line)))
  const config = await readMemberlistConfig(values, env, {
    files: createFileReader(files),
    cpuLimitMillicores: cpuLimitMillicores ?? null,
    log,
  })
  return { config, lines: lines.map(({ level, msg }) => `${level}: ${msg}`) }
}

function createFileReader(files: Readonly<Record<string, string | Error>>): MemberlistFileReader {
  return {
    read: async (path) => {
      const content = files[path]
      if (content instanceof Error) throw content
      return content === undefined ? null : new TextEncoder().encode(content)
    },
  }
}

const UNENCRYPTED_WARNING =
  'warn: memberlist traffic is not encrypted: --ml-secret-key-path (METALLB_ML_SECRET_KEY_PATH) is not set'
const withConfigFile = (content: unknown) => ({ files: { [FILE]: JSON.stringify(content) } })
const buildWarnings = (message: string) => [`warn: ${message}`, UNENCRYPTED_WARNING]

const GOSSIP: readonly [string, ConfigInput, GossipConfig, readonly string[]][] = [
  ['only the required flags', {}, LAN_GOSSIP_CONFIG, [UNENCRYPTED_WARNING]],
  ['--ml-wan-config', { argv: [...MEMBER, '--ml-wan-config'] }, WAN_GOSSIP_CONFIG, [UNENCRYPTED_WARNING]],
  ['a complete config file', withConfigFile(FULL_CONFIG), LAN_GOSSIP_CONFIG, [UNENCRYPTED_WARNING]],
  [
    'a config file that overrides --ml-wan-config',
    { ...withConfigFile(FULL_CONFIG), argv: [...MEMBER, '--ml-wan-config'] },
    LAN_GOSSIP_CONFIG,
    [UNENCRYPTED_WARNING],
  ],
  [
    'a changed duration in the config file',
    withConfigFile({ ...FULL_CONFIG, ProbeInterval: '1m30s' }),
    { ...LAN_GOSSIP_CONFIG, probeIntervalMs: 90_000 },
    [UNENCRYPTED_WARNING],
  ],
  [
    'a changed boolean in the config file',
    withConfigFile({ ...FULL_CONFIG, DisableTcpPings: true }),
    { ...LAN_GOSSIP_CONFIG, disableTcpPings: true },
    [UNENCRYPTED_WARNING],
  ],
  [
    'config file keys in a different case',
    withConfigFile({ ...omitKeys('GossipNodes'), gossipnodes: 9 }),
    { ...LAN_GOSSIP_CONFIG, gossipNodes: 9 },
    [UNENCRYPTED_WARNING],
  ],
  [
    'an interval that is disabled with "0"',
    withConfigFile({ ...FULL_CONFIG, PushPullInterval: '0' }),
    { ...LAN_GOSSIP_CONFIG, pushPullIntervalMs: 0 },
    [UNENCRYPTED_WARNING],
  ],
  [
    'missing numbers and booleans, which become 0 and false',
    withConfigFile(omitKeys('IndirectChecks', 'EnableCompression')),
    { ...LAN_GOSSIP_CONFIG, indirectChecks: 0, enableCompression: false },
    buildWarnings(`${FILE} lacks IndirectChecks, EnableCompression: using 0 or false, not the memberlist default`),
  ],
  [
    'a null value, which is treated as missing',
    withConfigFile({ ...FULL_CONFIG, GossipNodes: null }),
    { ...LAN_GOSSIP_CONFIG, gossipNodes: 0 },
    buildWarnings(`${FILE} lacks GossipNodes: using 0 or false, not the memberlist default`),
  ],
  [
    'unknown keys in the config file',
    withConfigFile({ ...FULL_CONFIG, SecretKey: 'x', constructor: 1 }),
    LAN_GOSSIP_CONFIG,
    buildWarnings(`${FILE} has unknown keys: "SecretKey", "constructor"`),
  ],
  [
    'environment variables that override the config file',
    {
      ...withConfigFile({ ...FULL_CONFIG, TCPTimeout: '1s' }),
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
      ...LAN_GOSSIP_CONFIG,
      tcpTimeoutMs: 11_000,
      pushPullIntervalMs: 60_000,
      gossipIntervalMs: 100,
      suspicionMult: 5,
      probeIntervalMs: 2000,
      probeTimeoutMs: 700,
    },
    [UNENCRYPTED_WARNING],
  ],
  ['an empty environment variable', { env: { MEMBERLIST_TCP_TIMEOUT: '' } }, LAN_GOSSIP_CONFIG, [UNENCRYPTED_WARNING]],
]
for (const [name, input, gossip, lines] of GOSSIP) {
  test(`readMemberlistConfig resolves the gossip settings with ${name}`, async () => {
    const { config, lines: logged } = await read(input)
    assert.deepEqual(config?.gossip, gossip)
    assert.deepEqual(logged, lines)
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
    assert.deepEqual(config?.gossip, LAN_GOSSIP_CONFIG)
    assert.deepEqual(lines, buildWarnings(`${name} is ${JSON.stringify(text)}, which is not ${rest}`))
  })
}

test('readFlags warns about an invalid METALLB_ML_BIND_PORT and uses port 7946', async () => {
  const { values, warnings } = parseFlags(SPEAKER_FLAGS, [], { METALLB_ML_BIND_PORT: '0' })
  const warning = 'invalid value "0" for METALLB_ML_BIND_PORT: expected an integer from 1 to 65535; using 7946'
  assert.deepEqual([values['ml-bindport'], warnings], [7946, [warning]])
})

const withRawFile = (content: string) => ({ files: { [FILE]: content } })
const INVALID_CASES: readonly [string, ConfigInput, RegExp][] = [
  [
    'a bind address that is not an IP address',
    { argv: [...MEMBER, '--ml-bindaddr=node-1'] },
    /^--ml-bindaddr .* is "node-1", which is not an IP address$/,
  ],
  [
    'the unspecified IPv4 bind address',
    { argv: [...MEMBER, '--ml-bindaddr=0.0.0.0'] },
    /0\.0\.0\.0, at which peers cannot reach .* status\.podIP\)$/,
  ],
  [
    'the unspecified IPv6 bind address',
    { argv: [...MEMBER, '--ml-bindaddr=::'] },
    /is ::, at which peers cannot reach/,
  ],
  ['an IPv4 multicast bind address', { argv: [...MEMBER, '--ml-bindaddr=224.0.0.1'] }, /at which peers cannot reach/],
  ['a link-local bind address', { argv: [...MEMBER, '--ml-bindaddr=fe80::1'] }, /at which peers cannot reach/],
  ['an IPv6 multicast bind address', { argv: [...MEMBER, '--ml-bindaddr=ff02::1'] }, /at which peers cannot reach/],
  [
    'the same port for gossip and BFD',
    { argv: [...MEMBER, '--l2-bfd-port=7946'] },
    /^--l2-bfd-port and --ml-bindport are both 7946/,
  ],
  ['an empty config file', withRawFile(''), /config\.json is not valid JSON: /],
  ['a truncated config file', withRawFile('{"TCPTimeout": '), /config\.json is not valid JSON: /],
  ['a JSON array as the config file', withRawFile('[]'), /config\.json is not a JSON object$/],
  ['a deeply nested config file', withRawFile('['.repeat(60_000)), /config\.json is not valid JSON/],
  [
    'a config file with missing durations',
    withConfigFile(omitKeys('TCPTimeout', 'ProbeInterval')),
    /config\.json lacks TCPTimeout, ProbeInterval, a duration such as "10s" each$/,
  ],
  [
    'an empty JSON object as the config file',
    withRawFile('{}'),
    /lacks TCPTimeout, PushPullInterval, ProbeTimeout, ProbeInterval, GossipInterval, Goss/,
  ],
  [
    'a null duration',
    withConfigFile({ ...FULL_CONFIG, TCPTimeout: null }),
    /lacks TCPTimeout, a duration such as "10s"$/,
  ],
  [
    'a duration given as a number',
    withConfigFile({ ...FULL_CONFIG, TCPTimeout: 10 }),
    /has TCPTimeout: 10, which is not a duration such as/,
  ],
  [
    'a duration without a unit',
    withConfigFile({ ...FULL_CONFIG, TCPTimeout: '10' }),
    /has TCPTimeout: "10", which is not a duration/,
  ],
  ['a timeout of zero', withConfigFile({ ...FULL_CONFIG, ProbeTimeout: '0s' }), /has ProbeTimeout: "0s", which is not/],
  [
    'a number given as a string',
    withConfigFile({ ...FULL_CONFIG, GossipNodes: '3' }),
    /GossipNodes: "3", which is not a whole number from 0 to/,
  ],
  [
    'a fraction for an integer setting',
    withConfigFile({ ...FULL_CONFIG, GossipNodes: 1.5 }),
    /has GossipNodes: 1\.5, which is not a whole number/,
  ],
  ['a negative number', withConfigFile({ ...FULL_CONFIG, SuspicionMult: -1 }), /has SuspicionMult: -1, which is not/],
  [
    'a UDPBufferSize above 65535',
    withConfigFile({ ...FULL_CONFIG, UDPBufferSize: 65_536 }),
    /UDPBufferSize: 65536, .* to 65535$/,
  ],
  [
    'a boolean given as a string',
    withConfigFile({ ...FULL_CONFIG, EnableCompression: 'yes' }),
    /EnableCompression: "yes", which is not true or false$/,
  ],
  [
    'a long invalid value, truncating it in the message',
    withConfigFile({ ...FULL_CONFIG, TCPTimeout: 'x'.repeat(500) }),
    /has TCPTimeout: "x{59}…, which/,
  ],
  ['an unreadable config file', { files: { [FILE]: new Error('EACCES') } }, /config\.json cannot be read: EACCES$/],
  [
    'a missing key file',
    { argv: [...MEMBER, ...SECRET] },
    /^the memberlist key does not exist: \/etc\/ml_secret_key\/secretkey$/,
  ],
  [
    'an unreadable key file',
    { argv: [...MEMBER, ...SECRET], files: { [KEY_FILE]: new Error('EACCES') } },
    /^the memberlist key \/etc\/ml_secret_key\/secretkey cannot be read: EACCES$/,
  ],
  ['an empty key file', { argv: [...MEMBER, ...SECRET], files: { [KEY_FILE]: '' } }, /secretkey is empty$/],
]
for (const [name, input, message] of INVALID_CASES) {
  test(`readMemberlistConfig rejects ${name}`, async () => {
    await assert.rejects(read(input), (thrown) => {
      assert.ok(thrown instanceof OperationalError)
      assert.match(thrown.message, message)
      assert.equal(thrown.kind.code, thrown.message.startsWith('--') ? 'badMemberlistConfig' : 'badMemberlistFile')
      return true
    })
  })
}

const ASSUMPTION = 'all nodes are assumed to run a speaker'
const OFF: readonly [string, readonly string[], string][] = [
  [
    'nothing',
    [],
    `warn: memberlist is disabled without --ml-bindaddr (METALLB_ML_BIND_ADDR) and --ml-labels (METALLB_ML_LABELS): ${ASSUMPTION}`,
  ],
  [
    'a bind address',
    MEMBER.slice(0, 1),
    `warn: memberlist is disabled without --ml-labels (METALLB_ML_LABELS): ${ASSUMPTION}`,
  ],
  [
    'labels',
    MEMBER.slice(1),
    `warn: memberlist is disabled without --ml-bindaddr (METALLB_ML_BIND_ADDR): ${ASSUMPTION}`,
  ],
  [
    'a manifest directory',
    ['--manifests=x'],
    `info: memberlist is disabled without --ml-bindaddr (METALLB_ML_BIND_ADDR): ${ASSUMPTION}`,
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
function deriveExpectedKey(secret: string): Uint8Array {
  return Buffer.concat([Buffer.from(secret), createHash('sha256').digest()]).subarray(0, 32)
}
for (const [name, secret] of [
  ['a 22-character secret', 'abcdefghijklmnopqrstuv'],
  ['a secret longer than 32 bytes', 'x'.repeat(44)],
  ['a secret including its trailing newline', 'abc\n'],
] as const) {
  test(`readMemberlistConfig derives the gossip key from ${name}`, async () => {
    const { config, lines } = await read({ argv: [...MEMBER, ...SECRET], files: { [KEY_FILE]: secret } })
    assert.deepEqual(Buffer.from(config?.key ?? []), deriveExpectedKey(secret))
    assert.deepEqual(lines, [])
  })
}

const INTERVALS = [
  { name: 'a CPU limit of 100m', flags: [], cpuLimitMillicores: 100, intervalMs: 100, warns: false },
  { name: 'a CPU limit of 25m', flags: [], cpuLimitMillicores: 25, intervalMs: 1000, warns: true },
  { name: '--ml-wan-config', flags: ['--ml-wan-config'], cpuLimitMillicores: 1000, intervalMs: 1000, warns: false },
  {
    name: 'an explicit interval, regardless of the CPU limit and --ml-wan-config',
    flags: ['--ml-wan-config', '--l2-bfd-interval=200ms'],
    cpuLimitMillicores: 25,
    intervalMs: 200,
    warns: false,
  },
]
for (const { name, flags, cpuLimitMillicores, intervalMs, warns } of INTERVALS) {
  test(`readMemberlistConfig sets the failure detector interval to ${intervalMs} ms with ${name}`, async () => {
    const { config, lines } = await read({ argv: [...MEMBER, ...flags], cpuLimitMillicores })
    assert.equal(config?.bfd?.intervalMs, intervalMs)
    assert.equal(
      lines.some((line) => line.startsWith('warn: the CPU limit is 25m')),
      warns,
    )
  })
}

const BIND_CASES: readonly [string, readonly string[], Pick<MemberlistConfig, 'bind' | 'bfd'>][] = [
  [
    'the flags of the shipped manifests',
    MEMBER,
    { bind: { address: '192.0.2.1', port: 7946 }, bfd: { intervalMs: 100, detectMult: 4, port: 7947 } },
  ],
  [
    'the memberlist on the default BFD port',
    [...MEMBER, '--ml-bindport=7947'],
    { bind: { address: '192.0.2.1', port: 7947 }, bfd: { intervalMs: 100, detectMult: 4, port: 7949 } },
  ],
  [
    'a manifest directory and no labels',
    ['--manifests=x', '--ml-bindaddr=192.0.2.1', '--ml-bindport=17946', '--l2-bfd-interval=50ms', '--l2-bfd-port=1'],
    { bind: { address: '192.0.2.1', port: 17_946 }, bfd: { intervalMs: 50, detectMult: 4, port: 1 } },
  ],
  [
    'a non-canonical IPv6 address and BFD disabled',
    ['--ml-bindaddr=2001:DB8:0::1', '--ml-labels=a=b', '--l2-bfd-interval=0', '--l2-bfd-port=7946'],
    { bind: { address: '2001:db8::1', port: 7946 }, bfd: null },
  ],
]
for (const [name, argv, { bind, bfd }] of BIND_CASES) {
  test(`readMemberlistConfig resolves the bind address and BFD settings with ${name}`, async () => {
    const { config } = await read({ argv })
    assert.deepEqual([config?.bind, config?.bfd], [bind, bfd])
  })
}

test('formatMemberlistSettings lists the settings without the encryption key', async () => {
  const { config } = await read({ argv: [...MEMBER, ...SECRET], files: { [KEY_FILE]: 'secret' } })
  assert.ok(config)
  const timers = { tcpTimeout: '10s', pushPullInterval: '30s', gossipInterval: '200ms', suspicionMult: 4 }
  const probes = { probeInterval: '1s', probeTimeout: '500ms' }
  const bfd = { bfdInterval: '100ms', bfdPort: 7947 }
  const expected = { bind: '192.0.2.1:7946', encryption: 'AES-GCM', ...timers, ...probes, ...bfd }
  assert.deepEqual(formatMemberlistSettings(config), expected)
  const off = formatMemberlistSettings({ ...config, key: null, bfd: null, bind: { address: '2001:db8::1', port: 1 } })
  const { bind, encryption, bfdInterval, bfdPort } = off
  assert.deepEqual([bind, encryption, bfdInterval, bfdPort], ['[2001:db8::1]:1', 'none', 'off', 'off'])
})

const scratch = mkdtempSync(join(tmpdir(), 'metallb-memberlist-'))
after(() => rmSync(scratch, { recursive: true }))

/**
 * Reads the configuration from the real filesystem, as the speaker does. The preset applies if the default config file
 * does not exist.
 */
async function readFromDisk(directory: string): Promise<MemberlistConfig | null> {
  const { values } = parseFlags(SPEAKER_FLAGS, [...MEMBER, `--ml-secret-key-path=${directory}`], {})
  return await readMemberlistConfig(values, {}, { log: createLog('none') })
}

test('readMemberlistConfig follows the symlinks of a Secret volume', async () => {
  mkdirSync(join(scratch, '..data-1'))
  writeFileSync(join(scratch, '..data-1/secretkey'), 'abc')
  symlinkSync('..data-1', join(scratch, '..data'))
  symlinkSync('..data/secretkey', join(scratch, 'secretkey'))
  assert.deepEqual(Buffer.from((await readFromDisk(scratch))?.key ?? []), deriveExpectedKey('abc'))
})

test('readMemberlistConfig rejects a key path that is a directory, too large or missing, and names the path', async () => {
  const getKeyPath = (name: string) => join(scratch, name, 'secretkey')
  mkdirSync(getKeyPath('directory'), { recursive: true })
  mkdirSync(join(scratch, 'large'))
  writeFileSync(getKeyPath('large'), Buffer.alloc(65_537, 'x'))
  await assert.rejects(readFromDisk(join(scratch, 'directory')), /directory\/secretkey cannot be read: EISDIR/)
  await assert.rejects(readFromDisk(join(scratch, 'large')), /cannot be read: it is larger than 65536 bytes$/)
  await assert.rejects(readFromDisk(join(scratch, 'nowhere')), /nowhere\/secretkey$/)
})

/** Returns whether parsing the text yields either numbers that timers and queues accept, or an error message. */
function isUsable(text: string): boolean {
  const result = parseMemberlistConfigFile(text)
  if (!result.ok) return result.error !== ''
  const numbers = Object.values(result.gossip).filter((value) => typeof value === 'number')
  return numbers.every((value) => value >= 0 && value < 2 ** 31)
}

test('parseMemberlistConfigFile returns usable settings or an error message for any input', () => {
  const value = fc.oneof(fc.constant('10s'), fc.boolean(), fc.nat(70_000), fc.jsonValue())
  const settings = fc.record(Object.fromEntries(Object.keys(FULL_CONFIG).map((key) => [key, value])), {
    requiredKeys: [],
  })
  fc.assert(fc.property(fc.oneof(fc.string(), fc.json()), isUsable))
  fc.assert(fc.property(settings, (overrides) => isUsable(JSON.stringify({ ...FULL_CONFIG, ...overrides }))))
  const whole = JSON.stringify(FULL_CONFIG)
  for (let length = 0; length < whole.length; length++)
    assert.equal(parseMemberlistConfigFile(whole.slice(0, length)).ok, false)
})
