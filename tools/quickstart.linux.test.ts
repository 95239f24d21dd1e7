// SPDX-License-Identifier: Apache-2.0
/**
 * Tests tools/quickstart with stand-ins for the programs that it calls. The stand-ins are written by hand, so these tests
 * check the script's decisions, not its use of kind and Docker. test/matrix/quickstart.test.ts runs --registry for real.
 */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, test } from 'node:test'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-quickstart-'))
after(() => rmSync(scratch, { recursive: true }))

/** The only other programs in PATH. All of them are part of macOS. */
const SYSTEM_TOOLS = ['awk', 'cat', 'cut', 'dirname', 'grep', 'head', 'mktemp', 'paste', 'rm', 'sed', 'sort', 'tail']
const TAG = 'quickstart-20260101000000'
const RANGE = '192.168.1.240-192.168.1.250'
const REGISTRY_ARGS = ['--registry', 'registry.example.org/team', '--addresses', RANGE]
const OWN_VALUES = `{"addresses":["${RANGE}"],"image":{"registry":"registry.example.org/team","tag":"quickstart-1"},"speaker":{"ping":true}}`
/** Matches the calls that change the cluster or the registry. */
const CHANGE = /^(?:container-build|kind create|kubectl .* (?:create|label|apply) |helm .* upgrade (?!.*--dry-run))/m

/** For each program, the branches of a shell `case` over its arguments. */
type StandIns = Readonly<Record<string, string>>

const HEALTHY: StandIns = {
  'container-build': '',
  sleep: '',
  // Each call advances the clock by 100 s, so that a wait that cannot succeed ends at once.
  date: '+%s) echo $(($(grep -c "^date" "$STATE/calls") * 100));; *) echo 20260101000000;;',
  curl: `*) printf 'Hello from metallb-ts ${TAG}\\n\\n192.168.1.100';;`,
  helm: '*upgrade*) cat >>"$STATE/calls";;',
  kind: '',
  ping: '',
  kubectl: `*current-context) echo lab;;
    *'config view'*) echo https://lab.example.org;;
    *'get nodes'*) printf 'a amd64 True 192.168.1.11 a\\nb arm64 True 192.168.1.12 b\\n';;
    *'get service '*) echo 192.168.1.240;;
    *servicel2statuses*) echo worker; if grep -q '^docker kill' "$STATE/calls"; then echo worker2; fi;;
    *' apply '*) cat >>"$STATE/calls";;`,
  docker: `inspect*) echo 172.18.0.2/16;; logs*) echo 'http://192.168.1.240/ answers';; wait*) echo 0;;
    */proc/uptime) echo 300.00 1.00;;`,
}

type Result = Readonly<{ status: number | null; output: string; calls: string }>

/** Runs a copy of the script. The branches in `overrides` take precedence, and `missing` is not installed. */
function runQuickstart(args: readonly string[], overrides: StandIns = {}, missing = ''): Result {
  const state = mkdtempSync(join(scratch, "user's clone "))
  const tools = join(state, 'tools')
  mkdirSync(tools)
  symlinkSync('.', join(tools, 'build')) // One directory serves as tools/, tools/build/ and PATH.
  for (const name of ['quickstart', 'quickstart-kind.sh', 'quickstart-client.cjs', 'build/container-engine.sh']) {
    copyFileSync(join(import.meta.dirname, name), join(tools, name))
  }
  for (const name of SYSTEM_TOOLS) symlinkSync(`/usr/bin/${name}`, join(tools, name))
  for (const [name, branches] of Object.entries(HEALTHY).filter(([program]) => program !== missing)) {
    const script = `#!/bin/sh\necho "${name} $*" >>"$STATE/calls"\ncase "$*" in ${overrides[name] ?? ''} ${branches} esac\n`
    writeFileSync(join(tools, name), script, { mode: 0o755 })
  }
  writeFileSync(join(state, 'calls'), '')
  const env = { PATH: tools, STATE: state, TMPDIR: state }
  const { status, stdout, stderr } = spawnSync(join(tools, 'quickstart'), args, { env, encoding: 'utf8' })
  return { status, output: stdout + stderr, calls: readFileSync(join(state, 'calls'), 'utf8') }
}

type Case = Readonly<{ name: string; args?: readonly string[]; overrides?: StandIns; missing?: string; output: RegExp }>
const withAddresses = (addresses: string) => ['--registry=registry.example.org', `--addresses=${addresses}`]
const withRelease = (values: string) => `*' list '*) echo metallb;; *'get values'*) echo '${values}';;`
/** Only the first two Services have no class, no pool of ours, and an address. */
const FOREIGN_SERVICES = `*'get services'*) printf '%s\\n' 'shop/web|||203.0.113.7' 'shop/api|||lb.example.org' \
  'shop/pending|||' 'shop/classy|example.com/lb||203.0.113.8' 'shop/ours||default|192.168.1.241';;`

const ERROR_CASES: readonly Case[] = [
  { name: 'an unknown option', args: ['--regsitry'], output: /unknown argument '--regsitry'/ },
  { name: 'an option without its value', args: ['--registry', '--yes'], output: /--registry needs a value/ },
  { name: '--addresses without --registry', args: ['--addresses', RANGE], output: /--registry is missing/ },
  { name: '--registry without --addresses', args: ['--registry', 'a.example'], output: /--addresses is missing/ },
  { name: 'a URL as registry', args: [...REGISTRY_ARGS, '--registry=https://a.example'], output: /without https/ },
  { name: 'Docker Hub', args: [...REGISTRY_ARGS, '--registry=docker.io/me'], output: /Docker Hub does not allow/ },
  { name: 'a timeout with a unit', args: ['--timeout=5m'], output: /expected a number of seconds/ },
  { name: 'an abbreviated range', args: withAddresses('192.168.1.240-250'), output: /neither a range/ },
  { name: 'an octet above 255', args: withAddresses(`${RANGE},10.0.0.256/32`), output: /"10.0.0.256\/32" is neither/ },
  { name: 'a reversed range', args: withAddresses('10.0.0.9-10.0.0.1'), output: /ends before it starts/ },
  {
    name: "a CIDR with a node's address",
    args: withAddresses('192.168.1.12/30'),
    output: /^quickstart: .* contains 192.168.1.12, the address of a node; choose unused addresses$/m,
  },
  { name: 'a machine without Helm', missing: 'helm', output: /helm is not installed/ },
  { name: 'a machine without a container engine', missing: 'docker', output: /no container engine/ },
  { name: 'the kind mode without kind', args: [], missing: 'kind', output: /kind is not installed/ },
  {
    name: 'an unreachable cluster',
    overrides: { kubectl: `*'get nodes'*) exit 1;;` },
    output: /cannot list the nodes/,
  },
  { name: 'a 32-bit node', overrides: { kubectl: `*'get nodes'*) echo pi arm True;;` }, output: /pi \(arm\)/ },
  { name: 'a node that is down', overrides: { kubectl: `*'get nodes'*) echo a amd64 Unknown;;` }, output: /not Ready/ },
  { name: 'a user with few permissions', overrides: { kubectl: '*can-i*) exit 1;;' }, output: /not a cluster admin/ },
  {
    name: 'a release with other values',
    overrides: { helm: withRelease('null') },
    output: /^quickstart: the Helm release metallb in metallb-system exists with other values .* left alone$/m,
  },
  {
    name: 'its own release with other addresses',
    overrides: { helm: withRelease(OWN_VALUES.replace(RANGE, '192.168.1.230/32')) },
    output: /exists with other values/,
  },
  {
    name: 'a release whose images it has not built',
    overrides: { helm: withRelease(OWN_VALUES.replace('quickstart-1', 'v0.1.0')) },
    output: /exists with other values/,
  },
  {
    name: 'a second installation next to its own release',
    overrides: {
      helm: withRelease(OWN_VALUES),
      kubectl: `*daemonsets*) echo 'metallb-system/metallb-speaker  metallb x'; echo 'lb/speaker   quay.io/metallb/speaker:v1';;`,
    },
    output: /^quickstart: MetalLB or metallb-ts already runs in this cluster, so it is left alone:\n {2}lb\/speaker\n/m,
  },
  {
    name: "a user's pool named default, which would take the place of --addresses",
    overrides: { kubectl: '*ipaddresspools*) echo ipaddresspool.metallb.io/default;;' },
    output: /already has an IPAddressPool named default/,
  },
  {
    name: 'to change the addresses that another load balancer has assigned',
    overrides: { kubectl: FOREIGN_SERVICES },
    output:
      /would replace their addresses:\n {2}shop\/web \(203\.0\.113\.7\)\n {2}shop\/api \(lb\.example\.org\)\n {2}To /,
  },
  {
    name: 'to lower a Pod Security level',
    overrides: { kubectl: '*pod-security*) echo baseline;;' },
    output: /^quickstart: the namespace \S+ enforces the Pod Security level 'baseline', which rejects the speakers$/m,
  },
  {
    name: 'a chart that Helm rejects',
    overrides: { helm: '*--dry-run*) echo why >&2; exit 1;;' },
    output: /:\n {2}why/,
  },
]
for (const { name, args = REGISTRY_ARGS, overrides, missing, output } of ERROR_CASES) {
  test(`tools/quickstart refuses ${name} before it changes anything`, () => {
    const result = runQuickstart(args, overrides, missing)
    assert.match(result.output, output)
    assert.equal(result.status, 2)
    assert.doesNotMatch(result.calls, CHANGE)
  })
}

const OUTCOMES: readonly (Case & { status: number })[] = [
  {
    name: 'warns that a request from a node does not use the network',
    overrides: { curl: `*) printf 'Hello from metallb-ts ${TAG}\\n\\n192.168.1.11';;` },
    status: 0,
    output: /This machine is a node/,
  },
  { name: 'shows that the address answers ping', status: 0, output: /^192\.168\.1\.240 also answers ping\.$/m },
  {
    name: 'succeeds if only the ping gets no reply',
    overrides: { ping: '*) exit 1;;' },
    status: 0,
    output: /did not answer ping.*docs\/guides\/services\.md#answer-ping/,
  },
  {
    name: 'does not mention ping on a machine without it',
    missing: 'ping',
    status: 0,
    output: /100\)\.\n\nNext steps/,
  },
  {
    name: 'does not accept the reply of another server',
    overrides: { curl: `*) printf 'a printer\\n192.168.1.100';;` },
    status: 3,
    output: /something other than the test Service replied/,
  },
  {
    name: 'falls back to a Pod without curl',
    missing: 'curl',
    status: 3,
    output:
      /^The Service was not reached from this machine: curl is not installed\nIt answers a Pod .* can reach it\.$/m,
  },
  {
    name: 'fails if the Service answers nobody',
    overrides: { curl: '*) exit 28;;', kubectl: `*' exec '*) exit 1;;` },
    status: 1,
    output: /does not answer at/,
  },
  {
    name: 'fails if the build fails',
    overrides: { 'container-build': '*) exit 1;;' },
    status: 1,
    output: /nothing was installed/,
  },
  {
    name: 'fails if the rollout fails',
    overrides: { kubectl: '*rollout*) exit 1;;' },
    status: 1,
    output: /did not become ready/,
  },
  {
    name: 'takes over the Services of another load balancer if it is told to',
    args: [...REGISTRY_ARGS, '--take-over'],
    overrides: { kubectl: FOREIGN_SERVICES },
    status: 0,
    output: /^The Service answers at http:\S+\. Observed from this machine \(192\.168\.1\.100\)\.$/m,
  },
  {
    name: 'puts an IPv6 address in brackets',
    args: withAddresses('2001:db8::/120'),
    overrides: { kubectl: `*'get service '*) echo 2001:db8::1;;` },
    status: 0,
    output: /answers at http:\/\/\[2001:db8::1\]\//,
  },
  {
    name: 'fails if kind cannot create the cluster',
    args: [],
    overrides: { kind: 'create*) exit 1;;' },
    status: 1,
    output: /could not create/,
  },
  {
    name: 'fails on kind if the client container gets no reply',
    args: [],
    overrides: { docker: 'logs*) ;;' },
    status: 1,
    output: /does not answer the client container/,
  },
  {
    name: 'fails on kind if no other node takes over',
    args: [],
    overrides: { kubectl: '*servicel2statuses*) echo worker;;' },
    status: 1,
    output: /no other node reports/,
  },
]
for (const { name, args = REGISTRY_ARGS, overrides, missing, status, output } of OUTCOMES) {
  test(`tools/quickstart ${name}`, () => {
    const result = runQuickstart(args, overrides, missing)
    assert.match(result.output, output)
    assert.equal(result.status, status)
  })
}

test('tools/quickstart builds for all architectures of the nodes, and names the context in every call', () => {
  const { status, calls } = runQuickstart([...REGISTRY_ARGS, '--context', 'other'])
  assert.equal(status, 0)
  assert.match(
    calls,
    /^container-build --platforms linux\/amd64,linux\/arm64 --tag \S+ --push registry.example.org\/team$/m,
  )
  assert.doesNotMatch(calls, /^(?:kubectl (?!--context other )|helm (?!--kube-context other ))/m)
})

for (const [mode, args] of Object.entries({ 'a registry': REGISTRY_ARGS, kind: [] })) {
  test(`tools/quickstart with ${mode} ends with the quoted, absolute path of tools/install-plugin`, () => {
    const lastLine = runQuickstart(args).output.trimEnd().split('\n').at(-1)

    const { stdout } = spawnSync('sh', ['-c', `printf '%s\\n' ${lastLine}`], { encoding: 'utf8' })
    assert.match(stdout, /^\/.*\/user's clone \w+\/tools\/install-plugin\n$/)
  })
}

test('tools/quickstart keeps the values that were added to its release, and sets a new tag', () => {
  const values = OWN_VALUES.replace('"image":{', '"controller":{"replicas":1},"image":{"pullPolicy":"Always",')
  const { status, output, calls } = runQuickstart(REGISTRY_ARGS, { helm: withRelease(values) })
  assert.equal(status, 0, output)
  assert.ok(calls.includes(`image.tag=${TAG}\n${values}\n`), calls)
  assert.match(calls, /^helm .* upgrade .* --values - /m)
})

test('tools/quickstart creates a kind cluster, takes the pool from its network, and shows a failover', () => {
  const { status, output, calls } = runQuickstart([])
  assert.equal(status, 0, output)
  assert.match(output, /failed over from worker to worker2[^]*kind delete cluster/)
  assert.match(calls, /addresses=\{172.18.255.240-172.18.255.250\}/)
  assert.match(calls, /^kind create[^]*--load$[^]*^kind load[^]*^docker run .*--network kind[^]*^docker kill worker$/m)
  assert.match(calls, /^kind load .*speaker\.tar[^]*^\{"speaker":\{"ping":true\}\}$/m)
  assert.match(calls, /^docker kill worker\ndocker stop[^]*^docker start worker$/m)
})

for (const { uptime, waits } of [
  { uptime: '299.99', waits: true },
  { uptime: '300.00', waits: false },
]) {
  test(`tools/quickstart ${waits ? 'waits' : 'does not wait'} for the speakers on kind at an uptime of ${uptime} s`, () => {
    const { status, output, calls } = runQuickstart([], { docker: `*/proc/uptime) echo ${uptime} 1.00;;` })

    assert.equal(status, 0, output)
    assert.equal(/rollout status daemonset[^]*^sleep 35$[^]*servicel2statuses/m.test(calls), waits, calls)
  })
}

test('tools/quickstart reuses its kind cluster, and starts the node again after a failover that failed', () => {
  const { status, output, calls } = runQuickstart([], {
    kind: 'get*) echo metallb-quickstart;;',
    docker: 'wait*) echo 1;;',
  })
  assert.equal(status, 1)
  assert.match(output, /did not answer after worker was powered off/)
  assert.doesNotMatch(calls, /^kind create/m)
  assert.match(calls, /^docker start worker$/m)
})

test('quickstart-client.cjs waits for a correct reply after SIGTERM, and prints the longest gap', async (context) => {
  const replies: string[] = []
  const server = createServer((_, reply) => reply.end(replies.shift() ?? 'hello\n')).listen(0, '127.0.0.1')
  context.after(() => server.close())
  await once(server, 'listening')
  const address = server.address()
  assert(typeof address === 'object')
  const source = readFileSync(join(import.meta.dirname, 'quickstart-client.cjs'), 'utf8')
  const client = spawn(process.execPath, ['--eval', source, `http://127.0.0.1:${address?.port}/`, 'hello', 'watch'])
  await once(client.stdout, 'readable')
  client.kill('SIGTERM')
  replies.push('wrong', 'wrong')
  const [output, [status]] = await Promise.all([text(client.stdout), once(client, 'exit')])
  assert.equal(status, 0)
  assert.match(output, /answers\nThe longest time without a reply was \d+ ms/)
  assert.deepEqual(replies, [], 'the client ended before it got a correct reply')
})
