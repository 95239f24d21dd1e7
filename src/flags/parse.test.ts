// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatIp } from '../net/ip.ts'
import { formatCidr } from '../net/prefix.ts'
import { CONTROLLER_FLAGS, SPEAKER_FLAGS } from './daemon-flags.ts'
import { formatHelp } from './define-subcommand.ts'
import {
  defineBooleanFlag,
  defineDomainListFlag,
  defineDurationFlag,
  defineIntegerFlag,
  defineListenAddressFlag,
  defineListenPortFlag,
  defineNameCidrPairListFlag,
  defineNameIpPairListFlag,
  defineOptionalBooleanFlag,
  defineRemoteEndpointFlag,
  defineStringFlag,
  defineStringListFlag,
} from './flag-types.ts'
import { parseFlags } from './parse.ts'

const FLAGS = {
  name: defineStringFlag({ help: 'a name', defaultValue: 'nobody', env: 'NAME' }),
  count: defineIntegerFlag({ help: 'how many', defaultValue: 3, min: 1, max: 9, env: 'COUNT' }),
  loud: defineBooleanFlag({ help: 'say it loudly', defaultValue: false, env: 'LOUD' }),
  secure: defineOptionalBooleanFlag({ help: 'by HTTPS' }),
  classes: defineStringListFlag({ help: 'classes', defaultValue: [] }),
  old: defineStringFlag({ help: 'of old', defaultValue: '', env: 'OLD', noEffectReason: 'nothing needs it' }),
  pause: defineDurationFlag({ help: 'how long', defaultValue: '1.5s', min: '10ms', max: '1m', env: 'PAUSE' }),
  door: defineListenPortFlag({ help: 'where', defaultValue: 80 }),
}
const DEFAULTS = { name: 'nobody', count: 3, loud: false, secure: null, classes: [], old: '', pause: 1500, door: 80 }

const formatIgnoredWarning = (name: string) => `ignoring unknown flag --${name}`

type ParseCase = Readonly<{
  name: string
  argv: readonly string[]
  env: Readonly<Record<string, string>>
  expected: object
  warnings: readonly string[]
}>
const PARSE_CASES: readonly ParseCase[] = [
  { name: 'no arguments', argv: [], env: {}, expected: {}, warnings: [] },
  { name: '--flag=value', argv: ['--name=x'], env: {}, expected: { name: 'x' }, warnings: [] },
  { name: '-flag=value', argv: ['-name=x'], env: {}, expected: { name: 'x' }, warnings: [] },
  {
    name: 'a value in the next argument',
    argv: ['--name', 'x', '-count', '7'],
    env: {},
    expected: { name: 'x', count: 7 },
    warnings: [],
  },
  { name: 'an empty value', argv: ['--name='], env: {}, expected: { name: '' }, warnings: [] },
  {
    name: 'a value that contains = and a newline',
    argv: ['--name=a=b\nc'],
    env: {},
    expected: { name: 'a=b\nc' },
    warnings: [],
  },
  {
    name: 'a boolean flag without a value',
    argv: ['--loud', '--name=x'],
    env: {},
    expected: { loud: true, name: 'x' },
    warnings: [],
  },
  {
    name: 'a boolean flag set to false',
    argv: ['--loud=false'],
    env: { LOUD: 'true' },
    expected: { loud: false },
    warnings: [],
  },
  {
    name: 'Go’s alternative spellings of true',
    argv: ['--secure=T'],
    env: {},
    expected: { secure: true },
    warnings: [],
  },
  {
    name: 'a list with spaces and empty items',
    argv: ['--classes= a, ,b'],
    env: {},
    expected: { classes: ['a', 'b'] },
    warnings: [],
  },
  {
    name: 'a repeated flag, using the last value',
    argv: ['--name=x', '--name=y'],
    env: {},
    expected: { name: 'y' },
    warnings: [],
  },
  {
    name: 'environment variables',
    argv: [],
    env: { NAME: 'x', COUNT: '9' },
    expected: { name: 'x', count: 9 },
    warnings: [],
  },
  {
    name: 'a flag that overrides its environment variable',
    argv: ['--name=x'],
    env: { NAME: 'y' },
    expected: { name: 'x' },
    warnings: [],
  },
  { name: 'an empty environment variable as unset', argv: [], env: { COUNT: '' }, expected: {}, warnings: [] },
  {
    name: 'an invalid environment variable, with a warning',
    argv: [],
    env: { COUNT: 'ten' },
    expected: {},
    warnings: ['invalid value "ten" for COUNT: expected an integer from 1 to 9; using 3'],
  },
  { name: 'a duration', argv: ['--pause=0.02s'], env: {}, expected: { pause: 20 }, warnings: [] },
  { name: 'a zero duration', argv: ['--pause=0'], env: {}, expected: { pause: 0 }, warnings: [] },
  {
    name: 'a duration equal to the minimum',
    argv: ['--pause=10ms'],
    env: { PAUSE: '1m' },
    expected: { pause: 10 },
    warnings: [],
  },
  {
    name: 'an environment variable that is not a duration, with a warning',
    argv: [],
    env: { PAUSE: '100' },
    expected: {},
    warnings: ['invalid value "100" for PAUSE: expected 0 or a duration from 10ms to 1m, such as 1.5s; using 1.5s'],
  },
  {
    name: 'a flag that has no effect, with a warning',
    argv: ['--old=x'],
    env: {},
    expected: { old: 'x' },
    warnings: ['--old is accepted and has no effect: nothing needs it'],
  },
  {
    name: 'an environment variable that has no effect, with a warning',
    argv: [],
    env: { OLD: 'x' },
    expected: { old: 'x' },
    warnings: ['OLD is accepted and has no effect: nothing needs it'],
  },
  {
    name: 'an unknown flag, with a warning',
    argv: ['--newer=x=y', '--name=x'],
    env: {},
    expected: { name: 'x' },
    warnings: [formatIgnoredWarning('newer')],
  },
  {
    name: 'an unknown flag without a value',
    argv: ['-newer', '--name=x'],
    env: {},
    expected: { name: 'x' },
    warnings: [formatIgnoredWarning('newer')],
  },
  {
    name: 'an unknown flag followed by its value',
    argv: ['--newer', 'x', '--name', 'y'],
    env: {},
    expected: { name: 'y' },
    warnings: [formatIgnoredWarning('newer')],
  },
  {
    name: 'an unknown flag followed by an empty value',
    argv: ['--newer', '', '--name=x'],
    env: {},
    expected: { name: 'x' },
    warnings: [formatIgnoredWarning('newer')],
  },
  {
    name: 'a repeated unknown flag, with one warning',
    argv: ['--newer=1', '--newer'],
    env: {},
    expected: {},
    warnings: [formatIgnoredWarning('newer')],
  },
  {
    name: 'a flag named after an Object.prototype property as unknown',
    argv: ['--constructor=x'],
    env: {},
    expected: {},
    warnings: [formatIgnoredWarning('constructor')],
  },
]
for (const { name, argv, env, expected, warnings } of PARSE_CASES) {
  test(`the command-line flag parser accepts ${name}`, () => {
    const parsed = parseFlags(FLAGS, argv, env)
    assert.deepEqual([parsed.values, parsed.warnings], [{ ...DEFAULTS, ...expected }, warnings])
  })
}

const REJECTED_CASES: readonly Readonly<{ name: string; argv: readonly string[]; message: RegExp }>[] = [
  { name: 'a misspelled flag', argv: ['--nane=x'], message: /^unknown flag --nane; did you mean --name\?$/ },
  {
    name: 'a misspelled flag that follows an unknown flag',
    argv: ['--newer', '--clases', 'a'],
    message: /^unknown flag --clases; did you mean --classes\?$/,
  },
  {
    name: 'a positional argument for a daemon',
    argv: ['name'],
    message: /^unexpected argument "name"; this command accepts only flags/,
  },
  { name: 'a lone dash', argv: ['-'], message: /^unexpected argument "-"; this command accepts only flags/ },
  {
    name: 'the -- separator for a daemon',
    argv: ['--', '--name=x'],
    message: /^unexpected argument "--"; this command accepts only flags/,
  },
  { name: 'a flag with three dashes', argv: ['---name=x'], message: /this command accepts only flags/ },
  {
    name: 'a positional argument after the value of an unknown flag',
    argv: ['--newer=x', 'name'],
    message: /^unexpected argument "name"; this command accepts only flags/,
  },
  { name: 'a flag without its required value', argv: ['--name'], message: /^--name needs a value: a string$/ },
  {
    name: 'an integer out of range',
    argv: ['--count=10'],
    message: /^invalid value "10" for --count: expected an integer from 1 to 9$/,
  },
  { name: 'a fractional number for an integer flag', argv: ['--count=1.5'], message: /expected an integer/ },
  {
    name: 'a duration without a unit',
    argv: ['--pause=100'],
    message: /^invalid value "100" for --pause: expected 0 or a duration from 10ms to 1m/,
  },
  { name: 'a duration below the minimum', argv: ['--pause=9ms'], message: /expected 0 or a duration/ },
  { name: 'a duration above the maximum', argv: ['--pause=61s'], message: /expected 0 or a duration/ },
  { name: 'a negative duration', argv: ['--pause=-1s'], message: /expected 0 or a duration/ },
  {
    name: 'port 0 for a listener that cannot be disabled',
    argv: ['--door=0'],
    message: /^invalid value "0" for --door: expected an integer from 1 to 65535$/,
  },
  {
    name: 'an invalid boolean',
    argv: ['--loud=yes'],
    message: /^invalid value "yes" for --loud: expected true or false$/,
  },
]
for (const { name, argv, message } of REJECTED_CASES) {
  test(`the command-line flag parser rejects ${name}`, () => {
    assert.throws(() => parseFlags(FLAGS, argv, {}), { kind: { code: 'badFlag' }, message })
  })
}

const IPV6 = { family: 'ipv6', bits: 0x2001_0db8_0000_0000_0000_0000_0000_0001n } as const
const LISTEN_ADDRESS_CASES: readonly Readonly<{ value: string; expected: unknown }>[] = [
  { value: '', expected: null },
  { value: ':179', expected: { address: null, port: 179 } },
  { value: '179', expected: { address: null, port: 179 } },
  { value: '192.0.2.1:179', expected: { address: { family: 'ipv4', bits: 0xc000_0201n }, port: 179 } },
  { value: '[2001:db8::1]:1790', expected: { address: IPV6, port: 1790 } },
  { value: '[::]:179', expected: { address: { family: 'ipv6', bits: 0n }, port: 179 } },
  { value: '0.0.0.0:65535', expected: { address: { family: 'ipv4', bits: 0n }, port: 65_535 } },
  { value: '0', expected: undefined },
  { value: ':0', expected: undefined },
  { value: ':65536', expected: undefined },
  { value: '65536', expected: undefined },
  { value: ':', expected: undefined },
  { value: '192.0.2.1', expected: undefined },
  { value: '192.0.2.1:', expected: undefined },
  { value: '192.0.2.300:179', expected: undefined },
  { value: '[192.0.2.1]:179', expected: undefined },
  { value: '2001:db8::1:179', expected: undefined },
  { value: '[2001:db8::1]', expected: undefined },
  { value: '[]:179', expected: undefined },
  { value: '[fe80::1%eth0]:179', expected: undefined },
  { value: 'localhost:179', expected: undefined },
  { value: ':bgp', expected: undefined },
  { value: ' :179', expected: undefined },
  { value: ':179 ', expected: undefined },
]
for (const { value, expected } of LISTEN_ADDRESS_CASES) {
  test(`a command-line flag for a listen address parses or rejects the value ${JSON.stringify(value)}`, () => {
    assert.deepEqual(defineListenAddressFlag({ help: 'where' }).parse(value), expected)
  })
}

const REMOTE_ENDPOINT_CASES: readonly Readonly<{ value: string; expected: unknown }>[] = [
  { value: '', expected: null },
  { value: '192.0.2.1', expected: { address: { family: 'ipv4', bits: 0xc000_0201n }, port: 179 } },
  { value: '192.0.2.1:22', expected: { address: { family: 'ipv4', bits: 0xc000_0201n }, port: 22 } },
  { value: '2001:db8::1', expected: { address: IPV6, port: 179 } },
  { value: '[2001:db8::1]:22', expected: { address: IPV6, port: 22 } },
  { value: ':179', expected: undefined },
  { value: '179', expected: undefined },
  { value: 'router.example.com', expected: undefined },
]
for (const { value, expected } of REMOTE_ENDPOINT_CASES) {
  test(`a command-line flag for a remote endpoint parses or rejects the value ${JSON.stringify(value)}`, () => {
    assert.deepEqual(defineRemoteEndpointFlag({ help: 'where', port: 179 }).parse(value), expected)
  })
}

test('parseFlags lists the accepted formats when --bgp-listen is invalid', () => {
  assert.throws(() => parseFlags(SPEAKER_FLAGS, ['--bgp-listen=bgp'], {}), {
    message:
      'invalid value "bgp" for --bgp-listen: expected a port, or an IP address and a port, such as :179, 192.0.2.1:179 or ' +
      '[2001:db8::1]:179',
  })
})

test('formatHelp shows defaults and environment variables, and marks flags that have no effect', () => {
  const help = formatHelp({ name: 'greet', description: 'Greets.', flags: FLAGS })
  assert.match(help, /^Usage: metallb greet \[flags\]\n/)
  assert.match(help, /--count VALUE {2,}how many \(default 3, env COUNT\)\n/)
  assert.match(help, /--pause VALUE {2,}how long \(default 1\.5s, env PAUSE\)\n/)
  assert.match(help, /--old VALUE {2,}of old \(no effect here, env OLD\)\n/)
})

/** Arguments that appear in the manifests and charts of MetalLB 0.13 to 0.16. */
const METALLB_ARGUMENTS: readonly Readonly<{
  name: string
  component: 'controller' | 'speaker'
  argv: readonly string[]
}>[] = [
  { name: 'the MetalLB 0.13 to 0.15 manifests', component: 'controller', argv: ['--port=7472', '--log-level=info'] },
  { name: 'the MetalLB 0.13 to 0.15 manifests', component: 'speaker', argv: ['--port=7472', '--log-level=info'] },
  { name: 'the MetalLB 0.16 manifests', component: 'controller', argv: ['--port=9120', '--log-level=info'] },
  {
    name: 'the MetalLB chart with webhooks',
    component: 'controller',
    argv: ['--webhook-mode=enabled'],
  },
  {
    name: 'the MetalLB chart',
    component: 'controller',
    argv: [
      '--port=9120',
      '--health-probe-port=17472',
      '--log-level=info',
      '--lb-class=a',
      '--webhook-mode=onlywebhook',
    ],
  },
  {
    name: 'the MetalLB chart',
    component: 'speaker',
    argv: ['--port=9120', '--ml-wan-config', '--ignore-exclude-lb', '--bgp-debounce-timeout=100'],
  },
  {
    name: 'frr-k8s',
    component: 'speaker',
    argv: ['--frrk8s-namespace=x', '--frrk8s-secret-passthrough=true', '--host=192.0.2.1'],
  },
  {
    name: 'certificate and TLS configuration',
    component: 'controller',
    argv: [
      '--disable-cert-rotation=true',
      '--cert-dir=/c',
      '--cert-service-name=s',
      '--webhook-secret=w',
      '--webhook-http2=false',
      '--metrics-cert-dir=/m',
      '--tls-min-version=VersionTLS12',
      '--tls-cipher-suites=TLS_AES_128_GCM_SHA256',
      '--tls-curve-preferences=29,23',
    ],
  },
  {
    name: 'memberlist configuration',
    component: 'speaker',
    argv: ['--ml-bindaddr=192.0.2.1', '--ml-bindport=7946', '--ml-labels=app=metallb', '--ml-secret-key-path=/etc/ml'],
  },
  { name: 'MetalLB manifests after 0.16', component: 'speaker', argv: ['--gratuitous-arp-interval=60'] },
  { name: "MetalLB's longest interval", component: 'speaker', argv: ['--gratuitous-arp-interval=2147483647'] },
  { name: 'BFD between speakers', component: 'speaker', argv: ['--l2-bfd-interval=50ms', '--l2-bfd-port=7947'] },
  { name: 'memberlist debugging', component: 'speaker', argv: ['--memberlist-debug'] },
  {
    name: 'pprof and Pod identity',
    component: 'speaker',
    argv: ['--pprof-bind-address=:6060', '--pod-name=p', '--namespace=n', '--kubeconfig=/k'],
  },
]
for (const { name, component, argv } of METALLB_ARGUMENTS) {
  test(`the ${component} accepts the command-line flags for ${name}`, () => {
    const flags = component === 'controller' ? CONTROLLER_FLAGS : SPEAKER_FLAGS
    assert.doesNotThrow(() => parseFlags(flags, argv, {}))
  })
}

test('a domain list flag normalizes case and trailing dots and rejects invalid domains', () => {
  const { parse } = defineDomainListFlag({ help: '', defaultValue: [] })
  assert.deepEqual(parse('LB.example.com., internal'), ['lb.example.com', 'internal'])
  for (const invalid of ['*.example.com', 'a..b', 'a b']) assert.equal(parse(invalid), undefined, invalid)
})

test('a command-line flag that maps names to addresses allows several addresses per name and rejects malformed pairs', () => {
  const { parse } = defineNameIpPairListFlag({ help: '', defaultValue: [] })
  const formatted = parse('a=192.0.2.53, b=198.51.100.53,a=2001:db8::53')?.map(
    ({ name, value }) => `${name} ${formatIp(value)}`,
  )
  assert.deepEqual(formatted, ['a 192.0.2.53', 'b 198.51.100.53', 'a 2001:db8::53'])
  for (const invalid of ['a', '=192.0.2.1', 'a=b']) assert.equal(parse(invalid), undefined, invalid)
})

test('a named network list flag parses NAME=CIDR pairs and rejects a bare address', () => {
  const { parse } = defineNameCidrPairListFlag({ help: '', defaultValue: [] })
  const formatted = parse('b=198.51.100.0/24,b=2001:db8::/32')?.map(({ name, value }) => `${name} ${formatCidr(value)}`)
  assert.deepEqual(formatted, ['b 198.51.100.0/24', 'b 2001:db8::/32'])
  assert.equal(parse('b=198.51.100.1'), undefined)
})
