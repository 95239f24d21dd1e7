// SPDX-License-Identifier: Apache-2.0
/** Tests the output of `make build`, run the way the container image runs it. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { CURRENT_BUILD } from '../framework/current-build.ts'
import { DaemonProcess, LAUNCHER_PATH, UNSHARE_NETNS_ARGS } from '../framework/daemon-process.ts'
import { eventually } from '../framework/netns/poll.ts'

const ROOT = join(import.meta.dirname, '../..')
const DIST = join(ROOT, 'dist')
const PROBE = join(import.meta.dirname, 'probe.cjs')
const scratch = mkdtempSync(join(tmpdir(), 'metallb-build-'))
after(() => rmSync(scratch, { recursive: true }))

before(() => {
  execFileSync('make', ['build'], { cwd: ROOT, stdio: 'pipe' })
})

test('dist/ contains the launcher, the bundle with its code cache and source map, the native addon, the web UI, the licences and the CLI', () => {
  const bundle = ['metallb', 'metallb.cache', 'metallb.cjs', 'metallb.cjs.map', 'metallb.node']
  assert.deepEqual(readdirSync(DIST).toSorted(), [
    'cli',
    'cli.cache',
    'issue-certificate-main.cjs',
    ...bundle,
    'packages.json',
    'page.html',
    'start.cjs',
    'status.cache',
    'third-party-licenses.txt',
  ])
})

test('the bundle prints the version from package.json and the commit', () => {
  assert.equal(execFileSync(LAUNCHER_PATH, ['--version'], { encoding: 'utf8' }), `${CURRENT_BUILD}\n`)
})

/** Runs `COMMAND --help`, and returns for each bundle that it loads whether V8 has accepted a code cache. */
function listCacheResults(launcher: string, command: string): readonly string[] | null {
  const probe = join(scratch, 'refused.cjs')
  writeFileSync(
    probe,
    `const vm = require('node:vm')
    vm.Script = class extends vm.Script {
      constructor(source, options) {
        super(source, options)
        console.log(this.cachedDataRejected === false ? 'accepted' : 'refused', options.filename)
      }
    }`,
  )

  const env = { ...process.env, NODE_OPTIONS: `--require=${probe}` }
  const output = execFileSync(launcher, [command, '--help'], { env, encoding: 'utf8' })
  return output.match(/^(accepted|refused) .*/gm)
}

const CACHED_BUNDLES = [
  { command: 'drain', bundles: ['metallb.cjs', './cli/main.cjs'] },
  { command: 'status', bundles: ['./cli/status.cjs'] },
  { command: 'check', bundles: ['./cli/main.cjs'] },
  { command: 'speaker', bundles: ['metallb.cjs'] },
]
for (const { command, bundles } of CACHED_BUNDLES) {
  test(`V8 accepts the code cache for ${command} with the launcher's flags`, () => {
    const expected = bundles.map((bundle) => `accepted ${bundle}`)
    assert.deepEqual(listCacheResults(LAUNCHER_PATH, command), expected)
  })
}

test('the plugin that tools/install-plugin installs takes its name from its link, and uses the code caches', () => {
  const plugin = join(scratch, 'plugin')
  const link = join(scratch, 'kubectl-metallb')
  const platform = process.arch === 'x64' ? 'linux-amd64' : 'linux-arm64'
  execFileSync('sh', ['deploy/image/pack-plugin', platform, plugin], { cwd: ROOT })
  symlinkSync(join(plugin, 'launcher'), link)

  assert.match(execFileSync(link, ['--help'], { encoding: 'utf8' }), /^Usage: kubectl metallb /)
  assert.deepEqual(listCacheResults(link, 'get'), ['accepted ./cli/status.cjs'])
  assert.deepEqual(listCacheResults(link, 'drain'), ['accepted ./cli/main.cjs'])
})

for (const option of ['--use-system-ca', '--use-bundled-ca', '--use-openssl-ca']) {
  test(`the launcher starts the CLI with NODE_OPTIONS=${option}`, () => {
    const env = { ...process.env, NODE_OPTIONS: option }
    assert.equal(execFileSync(LAUNCHER_PATH, ['--version'], { env, encoding: 'utf8' }), `${CURRENT_BUILD}\n`)
  })
}

test('the bundle aligns a table by the display width of wide characters', () => {
  const manifests = join(scratch, 'wide.json')
  const metadata = { name: 'web', annotations: { 'metallb.io/address-pool': '本番' } }
  const service = { apiVersion: 'v1', kind: 'Service', metadata, spec: { type: 'LoadBalancer', ports: [{ port: 80 }] } }
  writeFileSync(manifests, JSON.stringify(service))
  const args = ['simulate', join(ROOT, 'examples/basics'), manifests, '-o', 'table']

  const { stdout } = spawnSync(LAUNCHER_PATH, args, { encoding: 'utf8' })

  assert.match(stdout, /本番/)
  assert.equal(stdout, spawnSync(join(ROOT, 'bin/metallb'), args, { encoding: 'utf8' }).stdout)
})

test('the bundle lists the controller and speaker commands in --help', () => {
  const help = execFileSync(LAUNCHER_PATH, ['--help'], { encoding: 'utf8' })
  assert.match(help, /controller/)
  assert.match(help, /speaker/)
})

test('the launcher runs the bundle from any directory without a checkout', () => {
  const image = join(scratch, 'image')
  cpSync(DIST, image, { recursive: true })
  const env = { ...process.env, METALLB_NODE: process.execPath }
  const { status, stderr, stdout } = spawnSync(join(image, 'metallb'), ['--version'], { env, encoding: 'utf8' })
  assert.deepEqual({ status, stderr, version: /^\d+\.\d+\.\d+/.test(stdout) }, { status: 0, stderr: '', version: true })
})

test('a daemon starts without the files of the CLI', async (t) => {
  const copy = join(scratch, 'without-cli')
  cpSync(DIST, copy, { recursive: true, filter: (path) => path !== join(DIST, 'cli') })
  cpSync(join(ROOT, 'examples/basics'), join(copy, 'manifests'), { recursive: true })
  const command = [join(copy, 'metallb'), 'controller', '--manifests', join(copy, 'manifests')]
  const daemon = new DaemonProcess(command, { METALLB_NODE: process.execPath })
  t.after(async () => await daemon.stop())
  await daemon.ready
  assert.equal(await daemon.stop(), 0, daemon.output)
})

test("the CLI finds the native addon next to the daemons' bundle", () => {
  const [command, ...args] = [...UNSHARE_NETNS_ARGS, LAUNCHER_PATH, 'probe-address', '192.0.2.1:80']
  // The addon lists the interfaces, of which the new network namespace has none that is usable.
  assert.match(
    spawnSync(command, args, { encoding: 'utf8' }).stderr,
    /^error: .* no interface has a permanent IPv4 address/,
  )
})

test('the launcher prints a remediation if Node is missing', () => {
  const env = { ...process.env, METALLB_NODE: '/no/such/node' }
  const { status, stderr } = spawnSync(LAUNCHER_PATH, ['--version'], { env, encoding: 'utf8' })
  assert.equal(status, 1)
  assert.equal(stderr, "metallb: there is no Node at /no/such/node; run 'make setup', or name one in METALLB_NODE\n")
})

test('bin/metallb runs the sources instead of a possibly stale dist/', () => {
  const trace = spawnSync('sh', ['-x', join(ROOT, 'bin/metallb'), '--version'], { encoding: 'utf8' })
  assert.match(trace.stderr, /src\/main\.ts --version/)
})

test('the bundles that start.cjs reads as Latin-1 are pure ASCII, which V8 stores with one byte per character', () => {
  for (const file of ['metallb.cjs', 'cli/main.cjs', 'cli/status.cjs']) {
    assert.deepEqual(readFileSync(join(DIST, file), 'utf8').match(/.{0,20}[^\0-\x7f]/g), null, file)
  }
})

test('the bundles contain no path of the checkout', () => {
  for (const file of ['metallb.cjs', 'cli/main.cjs', 'cli/status.cjs', 'cli/ws.cjs']) {
    assert.ok(!readFileSync(join(DIST, file), 'utf8').includes(ROOT), file)
  }
})

/** Returns the names of the modules that a running daemon has loaded. */
async function listLoadedModules(daemon: DaemonProcess, file: string): Promise<readonly string[]> {
  daemon.child.kill('SIGUSR2')
  await eventually(() => assert.ok(existsSync(file), `the module probe did not respond:\n${daemon.output}`), 10_000)
  return JSON.parse(readFileSync(file, 'utf8'))
}

const buildProbeEnv = (file: string) => ({ NODE_OPTIONS: `--require=${PROBE}`, PROBE_FILE: file })
const isUndici = (name: string) => name.includes('undici')

const DAEMONS: Readonly<{ name: string; command: readonly string[] }>[] = [
  { name: 'controller', command: [LAUNCHER_PATH, 'controller'] },
  { name: 'speaker', command: [...UNSHARE_NETNS_ARGS, LAUNCHER_PATH, 'speaker', '--node-name', 'node-1'] },
]
for (const { name, command } of DAEMONS) {
  test(`the running ${name} does not load undici and exits cleanly on SIGTERM`, async (t) => {
    const manifests = join(scratch, name)
    cpSync(join(ROOT, 'examples/basics'), manifests, { recursive: true })
    const file = join(scratch, `${name}.json`)
    const daemon = new DaemonProcess([...command, '--manifests', manifests], buildProbeEnv(file))
    t.after(async () => await daemon.stop())
    await daemon.ready
    const modules = await listLoadedModules(daemon, file)
    assert.ok(modules.length > 50, 'the probe must list the loaded modules')
    assert.deepEqual(modules.filter(isUndici), [])
    assert.equal(await daemon.stop(), 0, daemon.output)
  })
}

/** Builds the images' launcher for a copy of dist/ instead of /usr/lib/metallb, and returns its path. */
function buildImageLauncher(): string {
  const home = mkdtempSync(join(scratch, 'home-'))
  cpSync(DIST, home, { recursive: true })
  symlinkSync(process.execPath, join(home, 'node'))

  const launcher = join(home, 'metallb')
  const source = readFileSync(join(ROOT, 'deploy/image/launcher.c'), 'utf8').replace('/usr/lib/metallb', home)
  rmSync(launcher)
  const gcc = execFileSync(join(ROOT, 'tools/third-party/unpack-gcc'), { encoding: 'utf8' }).trim()
  execFileSync(gcc, ['-std=gnu23', '-x', 'c', '-o', launcher, '-'], { input: source })
  return launcher
}

const LAUNCHERS = [
  { name: 'shell launcher', getPath: () => LAUNCHER_PATH },
  { name: "images' launcher", getPath: buildImageLauncher },
]
for (const launcher of LAUNCHERS) {
  for (const { name, command } of DAEMONS) {
    test(`a ${name} of the ${launcher.name} neither opens a debugger nor ends on SIGUSR1`, async (t) => {
      const manifests = mkdtempSync(join(scratch, 'manifests-'))
      cpSync(join(ROOT, 'examples/basics'), manifests, { recursive: true })
      const words = command.map((word) => (word === LAUNCHER_PATH ? launcher.getPath() : word))
      const daemon = new DaemonProcess([...words, '--manifests', manifests])
      t.after(async () => await daemon.stop())
      await daemon.ready

      daemon.child.kill('SIGUSR1')
      await sleep(1000)

      assert.equal(await daemon.stop(), 0, daemon.output)
      // Node reports every attempt to open the debugger, also one that finds its port in use.
      assert.doesNotMatch(daemon.output, /Debugger listening|Starting inspector/)
    })
  }
}

test("the test's probe of loaded modules detects undici in a process that calls fetch", async (t) => {
  const script = 'void fetch("data:,x"); console.log(JSON.stringify({ msg: "ready" })); setInterval(() => {}, 1e6)'
  const file = join(scratch, 'fetch.json')
  const daemon = new DaemonProcess([process.execPath, '--eval', script], buildProbeEnv(file))
  t.after(async () => await daemon.stop())
  await daemon.ready
  assert.notDeepEqual((await listLoadedModules(daemon, file)).filter(isUndici), [])
})

const hasX509Library = (file: string) => readFileSync(file, 'utf8').includes('tsyringe')

test("the X.509 library is not in the daemons' bundle, and its own bundle issues a certificate", () => {
  const issuer = join(DIST, 'issue-certificate-main.cjs')
  assert.deepEqual([hasX509Library(join(DIST, 'metallb.cjs')), hasX509Library(issuer)], [false, true])
  const request = { subject: { commonName: 'a', dnsNames: ['a'] }, validity: { notBeforeMs: 0, notAfterMs: 1000 } }
  const { cert } = JSON.parse(execFileSync(process.execPath, [issuer, JSON.stringify(request)], { encoding: 'utf8' }))
  assert.equal(new X509Certificate(cert).subjectAltName, 'DNS:a')
})
