// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatIp } from '../net/ip.ts'
import { formatCidr } from '../net/prefix.ts'
import { formatHelp } from './command.ts'
import { CONTROLLER_FLAGS, SPEAKER_FLAGS } from './daemon-flags.ts'
import {
  defineBooleanFlag,
  defineDomainListFlag,
  defineDurationFlag,
  defineIntegerFlag,
  defineListenAddressFlag,
  defineListenPortFlag,
  defineNamedAddressListFlag,
  defineNamedNetworkListFlag,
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

type ParseCase = [string, readonly string[], Readonly<Record<string, string>>, object, readonly string[]]
const PARSE_CASES: readonly ParseCase[] = [
  ['no arguments', [], {}, {}, []],
  ['--flag=value', ['--name=x'], {}, { name: 'x' }, []],
  ['-flag=value', ['-name=x'], {}, { name: 'x' }, []],
  ['a value in the next argument', ['--name', 'x', '-count', '7'], {}, { name: 'x', count: 7 }, []],
  ['an empty value', ['--name='], {}, { name: '' }, []],
  ['a value that contains = and a newline', ['--name=a=b\nc'], {}, { name: 'a=b\nc' }, []],
  ['a boolean flag without a value', ['--loud', '--name=x'], {}, { loud: true, name: 'x' }, []],
  ['a boolean flag set to false', ['--loud=false'], { LOUD: 'true' }, { loud: false }, []],
  ['Go’s alternative spellings of true', ['--secure=T'], {}, { secure: true }, []],
  ['a list with spaces and empty items', ['--classes= a, ,b'], {}, { classes: ['a', 'b'] }, []],
  ['a repeated flag, using the last value', ['--name=x', '--name=y'], {}, { name: 'y' }, []],
  ['environment variables', [], { NAME: 'x', COUNT: '9' }, { name: 'x', count: 9 }, []],
  ['a flag that overrides its environment variable', ['--name=x'], { NAME: 'y' }, { name: 'x' }, []],
  ['an empty environment variable as unset', [], { COUNT: '' }, {}, []],
  [
    'an invalid environment variable, with a warning',
    [],
    { COUNT: 'ten' },
    {},
    ['invalid value "ten" for COUNT: expected an integer from 1 to 9; using 3'],
  ],
  ['a duration', ['--pause=0.02s'], {}, { pause: 20 }, []],
  ['a zero duration', ['--pause=0'], {}, { pause: 0 }, []],
  ['a duration equal to the minimum', ['--pause=10ms'], { PAUSE: '1m' }, { pause: 10 }, []],
  [
    'an environment variable that is not a duration, with a warning',
    [],
    { PAUSE: '100' },
    {},
    ['invalid value "100" for PAUSE: expected 0 or a duration from 10ms to 1m, such as 1.5s; using 1.5s'],
  ],
  [
    'a flag that has no effect, with a warning',
    ['--old=x'],
    {},
    { old: 'x' },
    ['--old is accepted and has no effect: nothing needs it'],
  ],
  [
    'an environment variable that has no effect, with a warning',
    [],
    { OLD: 'x' },
    { old: 'x' },
    ['OLD is accepted and has no effect: nothing needs it'],
  ],
  ['an unknown flag, with a warning', ['--newer=x=y', '--name=x'], {}, { name: 'x' }, [formatIgnoredWarning('newer')]],
  ['an unknown flag without a value', ['-newer', '--name=x'], {}, { name: 'x' }, [formatIgnoredWarning('newer')]],
  [
    'an unknown flag followed by its value',
    ['--newer', 'x', '--name', 'y'],
    {},
    { name: 'y' },
    [formatIgnoredWarning('newer')],
  ],
  [
    'an unknown flag followed by an empty value',
    ['--newer', '', '--name=x'],
    {},
    { name: 'x' },
    [formatIgnoredWarning('newer')],
  ],
  ['a repeated unknown flag, with one warning', ['--newer=1', '--newer'], {}, {}, [formatIgnoredWarning('newer')]],
  [
    'a flag named after an Object.prototype property as unknown',
    ['--constructor=x'],
    {},
    {},
    [formatIgnoredWarning('constructor')],
  ],
]
for (const [name, argv, env, expected, warnings] of PARSE_CASES) {
  test(`parseFlags accepts ${name}`, () => {
    const parsed = parseFlags(FLAGS, argv, env)
    assert.deepEqual([parsed.values, parsed.warnings], [{ ...DEFAULTS, ...expected }, warnings])
  })
}

const REJECTED_CASES: readonly [string, readonly string[], RegExp][] = [
  ['a misspelled flag', ['--nane=x'], /^unknown flag --nane; did you mean --name\?$/],
  [
    'a misspelled flag that follows an unknown flag',
    ['--newer', '--clases', 'a'],
    /^unknown flag --clases; did you mean --classes\?$/,
  ],
  ['a positional argument for a daemon', ['name'], /^unexpected argument "name"; this command accepts only flags/],
  ['a lone dash', ['-'], /^unexpected argument "-"; this command accepts only flags/],
  ['the -- separator for a daemon', ['--', '--name=x'], /^unexpected argument "--"; this command accepts only flags/],
  ['a flag with three dashes', ['---name=x'], /this command accepts only flags/],
  [
    'a positional argument after the value of an unknown flag',
    ['--newer=x', 'name'],
    /^unexpected argument "name"; this command accepts only flags/,
  ],
  ['a flag without its required value', ['--name'], /^--name needs a value: a string$/],
  ['an integer out of range', ['--count=10'], /^invalid value "10" for --count: expected an integer from 1 to 9$/],
  ['a fractional number for an integer flag', ['--count=1.5'], /expected an integer/],
  [
    'a duration without a unit',
    ['--pause=100'],
    /^invalid value "100" for --pause: expected 0 or a duration from 10ms to 1m/,
  ],
  ['a duration below the minimum', ['--pause=9ms'], /expected 0 or a duration/],
  ['a duration above the maximum', ['--pause=61s'], /expected 0 or a duration/],
  ['a negative duration', ['--pause=-1s'], /expected 0 or a duration/],
  [
    'port 0 for a listener that cannot be disabled',
    ['--door=0'],
    /^invalid value "0" for --door: expected an integer from 1 to 65535$/,
  ],
  ['an invalid boolean', ['--loud=yes'], /^invalid value "yes" for --loud: expected true or false$/],
]
for (const [name, argv, message] of REJECTED_CASES) {
  test(`parseFlags rejects ${name}`, () => {
    assert.throws(() => parseFlags(FLAGS, argv, {}), { kind: { code: 'badFlag' }, message })
  })
}

const IPV6 = { family: 'ipv6', bits: 0x2001_0db8_0000_0000_0000_0000_0000_0001n } as const
const LISTEN_ADDRESS_CASES: readonly (readonly [string, unknown])[] = [
  ['', null],
  [':179', { address: null, port: 179 }],
  ['179', { address: null, port: 179 }],
  ['192.0.2.1:179', { address: { family: 'ipv4', bits: 0xc000_0201n }, port: 179 }],
  ['[2001:db8::1]:1790', { address: IPV6, port: 1790 }],
  ['[::]:179', { address: { family: 'ipv6', bits: 0n }, port: 179 }],
  ['0.0.0.0:65535', { address: { family: 'ipv4', bits: 0n }, port: 65_535 }],
  ['0', undefined],
  [':0', undefined],
  [':65536', undefined],
  ['65536', undefined],
  [':', undefined],
  ['192.0.2.1', undefined],
  ['192.0.2.1:', undefined],
  ['192.0.2.300:179', undefined],
  ['[192.0.2.1]:179', undefined],
  ['2001:db8::1:179', undefined],
  ['[2001:db8::1]', undefined],
  ['[]:179', undefined],
  ['[fe80::1%eth0]:179', undefined],
  ['localhost:179', undefined],
  [':bgp', undefined],
  [' :179', undefined],
  [':179 ', undefined],
]
for (const [value, expected] of LISTEN_ADDRESS_CASES) {
  test(`a listen address flag parses or rejects ${JSON.stringify(value)}`, () => {
    assert.deepEqual(defineListenAddressFlag({ help: 'where' }).parse(value), expected)
  })
}

const REMOTE_ENDPOINT_CASES: readonly (readonly [string, unknown])[] = [
  ['', null],
  ['192.0.2.1', { address: { family: 'ipv4', bits: 0xc000_0201n }, port: 179 }],
  ['192.0.2.1:22', { address: { family: 'ipv4', bits: 0xc000_0201n }, port: 22 }],
  ['2001:db8::1', { address: IPV6, port: 179 }],
  ['[2001:db8::1]:22', { address: IPV6, port: 22 }],
  [':179', undefined],
  ['179', undefined],
  ['router.example.com', undefined],
]
for (const [value, expected] of REMOTE_ENDPOINT_CASES) {
  test(`a remote endpoint flag parses or rejects ${JSON.stringify(value)}`, () => {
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
  const help = formatHelp('greet', { description: 'Greets.', flags: FLAGS })
  assert.match(help, /^Usage: metallb greet \[flags\]\n/)
  assert.match(help, /--count VALUE {2,}how many \(default 3, env COUNT\)\n/)
  assert.match(help, /--pause VALUE {2,}how long \(default 1\.5s, env PAUSE\)\n/)
  assert.match(help, /--old VALUE {2,}of old \(no effect here, env OLD\)\n/)
})

/** Arguments that appear in the manifests and charts of MetalLB 0.13 to 0.16 and in third-party guides. */
const METALLB_ARGUMENTS: readonly [string, 'controller' | 'speaker', readonly string[]][] = [
  ['the MetalLB 0.13 to 0.15 manifests', 'controller', ['--port=7472', '--log-level=info']],
  ['the MetalLB 0.13 to 0.15 manifests', 'speaker', ['--port=7472', '--log-level=info']],
  ['the MetalLB 0.16 manifests', 'controller', ['--port=9120', '--log-level=info']],
  ['a third-party guide', 'controller', ['--log-level=info', '--port=7472', '--webhook-mode=enabled']],
  [
    'the MetalLB chart',
    'controller',
    ['--port=9120', '--health-probe-port=17472', '--log-level=info', '--lb-class=a', '--webhook-mode=onlywebhook'],
  ],
  [
    'the MetalLB chart',
    'speaker',
    ['--port=9120', '--ml-wan-config', '--ignore-exclude-lb', '--bgp-debounce-timeout=100'],
  ],
  ['frr-k8s', 'speaker', ['--frrk8s-namespace=x', '--frrk8s-secret-passthrough=true', '--host=192.0.2.1']],
  [
    'certificate and TLS configuration',
    'controller',
    [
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
  ],
  [
    'memberlist configuration',
    'speaker',
    ['--ml-bindaddr=192.0.2.1', '--ml-bindport=7946', '--ml-labels=app=metallb', '--ml-secret-key-path=/etc/ml'],
  ],
  ['MetalLB manifests after 0.16', 'speaker', ['--gratuitous-arp-interval=60']],
  ['BFD between speakers', 'speaker', ['--l2-bfd-interval=50ms', '--l2-bfd-port=7947']],
  ['memberlist debugging', 'speaker', ['--memberlist-debug']],
  [
    'pprof and Pod identity',
    'speaker',
    ['--pprof-bind-address=:6060', '--pod-name=p', '--namespace=n', '--kubeconfig=/k'],
  ],
]
for (const [name, component, argv] of METALLB_ARGUMENTS) {
  test(`the ${component} accepts the flags for ${name}`, () => {
    const flags = component === 'controller' ? CONTROLLER_FLAGS : SPEAKER_FLAGS
    assert.doesNotThrow(() => parseFlags(flags, argv, {}))
  })
}

test('a domain list flag normalizes case and trailing dots and rejects invalid domains', () => {
  const { parse } = defineDomainListFlag({ help: '', defaultValue: [] })
  assert.deepEqual(parse('LB.example.com., internal'), ['lb.example.com', 'internal'])
  for (const invalid of ['*.example.com', 'a..b', 'a b']) assert.equal(parse(invalid), undefined, invalid)
})

test('a named address list flag allows several addresses per name and rejects malformed pairs', () => {
  const { parse } = defineNamedAddressListFlag({ help: '', defaultValue: [] })
  const formatted = parse('a=192.0.2.53, b=198.51.100.53,a=2001:db8::53')?.map(
    ({ name, value }) => `${name} ${formatIp(value)}`,
  )
  assert.deepEqual(formatted, ['a 192.0.2.53', 'b 198.51.100.53', 'a 2001:db8::53'])
  for (const invalid of ['a', '=192.0.2.1', 'a=b']) assert.equal(parse(invalid), undefined, invalid)
})

test('a named network list flag parses NAME=CIDR pairs and rejects a bare address', () => {
  const { parse } = defineNamedNetworkListFlag({ help: '', defaultValue: [] })
  const formatted = parse('b=198.51.100.0/24,b=2001:db8::/32')?.map(({ name, value }) => `${name} ${formatCidr(value)}`)
  assert.deepEqual(formatted, ['b 198.51.100.0/24', 'b 2001:db8::/32'])
  assert.equal(parse('b=198.51.100.1'), undefined)
})
