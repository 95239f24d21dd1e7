// SPDX-License-Identifier: Apache-2.0
/** Tests `check` from input files to output and exit code, including references between objects and the real binary. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { OperationalError } from '../../lib/errors.ts'
import { type CheckOptions, runCheck } from './main.ts'

const ROOT = join(import.meta.dirname, '../../..')
const OPTIONS: CheckOptions = {
  output: 'text',
  strict: false,
  namespace: 'metallb-system',
  lbClass: [],
  podNetwork: [],
  serviceNetwork: [],
}

async function withTempFile<T>(text: string, callback: (file: string) => Promise<T>): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), 'metallb-check-'))
  const file = join(directory, 'a.yaml')
  try {
    writeFileSync(file, text)
    return await callback(file)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

function buildManifest(kind: string, name: string, spec: string): string {
  const version = kind === 'BGPPeer' ? 'v1beta2' : 'v1beta1'
  return `apiVersion: metallb.io/${version}\nkind: ${kind}\nmetadata:\n  name: ${name}\nspec: ${spec}\n---\n`
}

const POOL = buildManifest('IPAddressPool', 'lan', '{addresses: [192.0.2.0/24]}')
const PEER = buildManifest(
  'BGPPeer',
  'tor',
  '{myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1, bfdProfile: fast}',
)
const BGP_ADVERTISEMENT = buildManifest('BGPAdvertisement', 'b', '{communities: [gold]}')
const PEER_WITH_SECRET = buildManifest(
  'BGPPeer',
  'tor',
  '{myASN: 64500, peerASN: 64501, peerAddress: 198.51.100.1, passwordSecret: {name: bgp}}',
)

/** Test cases: name, file content, and the expected problems in order as `line:column severity code`. */
const CASES: readonly Readonly<{ name: string; text: string; expected: readonly string[] }>[] = [
  { name: 'check warns about an empty file', text: '', expected: ['0:0 warning nothingFound'] },
  { name: 'check warns about a pool without an advertisement', text: POOL, expected: ['4:3 warning unadvertisedPool'] },
  {
    name: 'check only warns about a missing BFDProfile and community alias, which another file may define',
    text: POOL + PEER + BGP_ADVERTISEMENT,
    expected: ['11:65 warning unknownBfdProfile', '17:22 warning unknownCommunity'],
  },
  {
    name: 'check assumes that a Secret that is not in the files exists',
    text: POOL + PEER_WITH_SECRET + buildManifest('BGPAdvertisement', 'b', '{}'),
    expected: [],
  },
  {
    name: 'check does not report an invalid pool as missing or unadvertised',
    text:
      buildManifest('IPAddressPool', 'lan', '{addresses: 7}') +
      buildManifest('L2Advertisement', 'l', '{ipAddressPools: [lan]}'),
    expected: ['5:8 error schema'],
  },
  {
    name: 'check does not report a pool as unadvertised when an invalid advertisement may select it',
    text: POOL + buildManifest('L2Advertisement', 'l', '{ipAddressPools: 7}'),
    expected: ['11:8 error schema'],
  },
  {
    name: 'check reports configuration errors and lint warnings in one run',
    text: buildManifest('IPAddressPool', 'lan', '{addresses: [192.0.2.9]}') + PEER,
    expected: [
      '4:3 warning unadvertisedPool',
      '5:20 error invalidAddress',
      '10:3 warning unusedPeer',
      '11:65 warning unknownBfdProfile',
    ],
  },
  {
    name: 'check warns about duplicate keys when a --- separator is missing',
    text: POOL.replace('---\n', '') + buildManifest('L2Advertisement', 'l', '{}'),
    expected: ['6:1 warning duplicateKey', '9:3 warning advertisesNoPool'],
  },
  {
    name: 'check reports a Service field with an invalid value',
    text: 'apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec: {type: LoadBalancer, externalTrafficPolicy: Foo}\n',
    expected: ['4:28 error schema'],
  },
  {
    name: 'check rejects annotations outside metadata, as kubectl does',
    text: `${POOL}${buildManifest('L2Advertisement', 'l', '{}')}apiVersion: v1\nkind: Service\nmetadata: {name: s}\nannotations: {metallb.io/address-pool: lan}\nspec: {type: LoadBalancer, ports: [{port: 80}]}\n`,
    expected: ['16:1 error unknownField'],
  },
  {
    name: 'check reports misspelled fields in a Service and its ports',
    text: `apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec:\n  type: LoadBalancer\n  loadBalancerIp: 192.0.2.1\n  ports: [{port: 80, protocl: TCP}]\n`,
    expected: ['6:3 error unknownField', '7:22 error unknownField'],
  },
  {
    name: 'check does not report Service errors that only the API server validates',
    text: 'apiVersion: v1\nkind: Service\nmetadata: {name: s}\nspec: {type: LoadBalancer, ports: [{port: 80}, {port: 81}]}\n',
    expected: [],
  },
  {
    name: 'check rejects the obsolete AddressPool kind',
    text: buildManifest('AddressPool', 'lan', '{protocol: layer2}'),
    expected: ['2:1 error unknownKind'],
  },
  { name: 'check reports invalid YAML', text: '- metallb.io: [', expected: ['1:16 error notYaml'] },
  {
    name: 'check warns about a file that contains only comments',
    text: '# to be written\n---\n',
    expected: ['0:0 warning nothingFound'],
  },
  {
    name: 'check accepts a file that contains only objects unrelated to MetalLB',
    text: 'apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: d}\n',
    expected: [],
  },
]
for (const { name, text, expected } of CASES) {
  test(name, () =>
    withTempFile(text, async (file) => {
      const { text: json, status } = await runCheck([file], { ...OPTIONS, output: 'json' })
      const { problems }: { problems: Record<string, string>[] } = JSON.parse(json)
      const found = problems.map(({ line, column, severity, code }) => `${line}:${column} ${severity} ${code}`)
      assert.deepEqual(found, expected)
      assert.equal(status, expected.some((row) => row.includes('error')) ? 1 : 0)
      const strict = await runCheck([file], { ...OPTIONS, strict: true })
      assert.equal(strict.status, expected.length > 0 ? 1 : 0)
    }),
  )
}

test('check rejects an invalid --pod-network with an error that shows the expected format', async () => {
  await assert.rejects(runCheck([join(ROOT, 'examples')], { ...OPTIONS, podNetwork: ['10.244'] }), (thrown) => {
    return (
      thrown instanceof OperationalError &&
      /invalid --pod-network "10\.244": expected a CIDR such as/.test(thrown.message)
    )
  })
})

test('check lists at most 100 similar problems and counts the rest', () =>
  withTempFile(buildManifest('IPAddressPool', 'lan', `{addresses: [${'x,'.repeat(150)}]}`), async (file) => {
    const { text } = await runCheck([file], OPTIONS)
    assert.equal(text.match(/\[invalidAddress\]/g)?.length, 100)
    assert.match(text, /This object has 50 more similar problems/)
  }))

function runCheckCommand(
  args: readonly string[],
  input = '',
): { status: number | null; stdout: string; stderr: string } {
  return spawnSync(join(ROOT, 'bin/metallb'), ['check', ...args], { cwd: ROOT, encoding: 'utf8', input })
}

for (const name of ['basics', 'basics-bgp', 'basics-gateway', 'basics-health', 'basics-ingress', 'basics-interface']) {
  test(`check --strict finds no problems in examples/${name}`, () => {
    const { status, stdout } = runCheckCommand(['--strict', `examples/${name}`])
    assert.match(stdout, /^no problems in \d+ objects?\n$/)
    assert.equal(status, 0)
  })
}

/** Test cases: name, arguments, stdin, exit code, and the expected stdout or stderr. */
const COMMANDS: readonly Readonly<{
  name: string
  args: readonly string[]
  input: string
  status: number
  expectedOutput: RegExp
}>[] = [
  {
    name: 'exits with 1 on an error',
    args: ['-'],
    input: '- metallb.io: [',
    status: 1,
    expectedOutput: /^-:1:16: error: .*\[notYaml\]\n {2}1 \| - metallb.io: \[\n/,
  },
  {
    name: 'points at the gateway that is inside its pool',
    args: ['-'],
    input: `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: dmz, namespace: metallb-system}
spec:
  addresses: [192.0.2.0/24, "2001:db8::100/120"]
  gateways:
    - 2001:db8::1
    - 192.0.2.1
`,
    status: 1,
    expectedOutput:
      /^-:8:7: error: .*spec\.gateways\[1\]: The gateway 192\.0\.2\.1 is an address of pool dmz.*\[gatewayInPool\]/m,
  },
  {
    name: 'lists the values of spec.loadBalancing',
    args: ['-'],
    input: `apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: dmz, namespace: metallb-system}
spec: {addresses: [192.0.2.0/24], loadBalancing: DSR}
`,
    status: 1,
    expectedOutput: /error: .*spec\.loadBalancing.*DirectServerReturn/,
  },
  {
    name: 'exits with 0 on a warning',
    args: ['-'],
    input: POOL,
    status: 0,
    expectedOutput: /^-:4:3: warning: .*\n1 warning in 1 object\n$/s,
  },
  {
    name: 'exits with 1 on a warning with --strict',
    args: ['--strict', '-'],
    input: POOL,
    status: 1,
    expectedOutput: /1 warning/,
  },
  {
    name: 'prints the format selected with -o',
    args: ['-o', 'github', '-'],
    input: POOL,
    status: 0,
    expectedOutput: /^::warning file=-,line=4,col=3,title=unadvertisedPool::/,
  },
  {
    name: 'reports a pool that overlaps --pod-network',
    args: ['--pod-network', '192.0.2.0/28', '-'],
    input: POOL,
    status: 0,
    expectedOutput: /\[poolOverlapsNetwork\]/,
  },
  {
    name: 'reports objects outside --namespace',
    args: ['--namespace', 'lb', '-'],
    input: POOL.replace('lan', 'lan\n  namespace: metallb-system'),
    status: 1,
    expectedOutput: /wrongNamespace/,
  },
  {
    name: 'exits with 2 without a path',
    args: [],
    input: '',
    status: 2,
    expectedOutput:
      /^error: specify at least one file or directory, or - for stdin\. .* running cluster, run: kubectl metallb doctor\n/,
  },
  {
    name: 'exits with 2 for a path that does not exist',
    args: ['no/such/path'],
    input: '',
    status: 2,
    expectedOutput: /^error: cannot read no\/such\/path: it does not exist\n$/,
  },
  {
    name: 'exits with 2 for an unknown output format',
    args: ['-o', 'xml', '-'],
    input: '',
    status: 2,
    expectedOutput: /argument 'xml' is invalid\. Allowed choices are text, json, sarif, github/,
  },
  {
    name: 'exits with 2 for an unknown flag',
    args: ['--fast', '-'],
    input: '',
    status: 2,
    expectedOutput: /unknown option '--fast'/,
  },
  {
    name: 'exits with 2 for an invalid --pod-network',
    args: ['--pod-network', 'x', '-'],
    input: '',
    status: 2,
    expectedOutput: /invalid --pod-network "x": expected a CIDR/,
  },
  {
    name: 'prints its usage with --help',
    args: ['--help'],
    input: '',
    status: 0,
    expectedOutput: /^Usage:\s+metallb check/m,
  },
]
for (const { name, args, input, status, expectedOutput } of COMMANDS) {
  test(`the command-line validator metallb check ${name}`, () => {
    const result = runCheckCommand(args, input)
    assert.match(status === 2 ? result.stderr : result.stdout, expectedOutput)
    assert.equal(status === 2 ? result.stdout : result.stderr, '')
    assert.equal(result.status, status)
  })
}

test('check and simulate both warn about objects in another namespace unless --namespace is set', () => {
  const input = POOL.replace('lan', 'lan\n  namespace: lb')
  const warnsAboutNamespace = (...args: readonly string[]) => {
    const { stdout } = spawnSync(join(ROOT, 'bin/metallb'), [...args, '-'], { input, encoding: 'utf8' })
    return /only takes? effect in metallb-system.*--namespace/s.test(stdout)
  }
  assert.deepEqual([warnsAboutNamespace('check'), warnsAboutNamespace('simulate')], [true, true])
  assert.deepEqual(
    [warnsAboutNamespace('check', '--namespace=lb'), warnsAboutNamespace('simulate', '--namespace=lb')],
    [false, false],
  )
})
