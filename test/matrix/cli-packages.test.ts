// SPDX-License-Identifier: Apache-2.0
/**
 * Installs and runs the packages that `make cli` has built, and on Linux the CLI from a Git URL. CI also runs this file
 * on macOS and Windows, so it uses nothing of the test framework, and a stand-in for the API server. release.test.ts
 * uses the CLI with a real cluster.
 */
import assert from 'node:assert/strict'
import { exec, execFileSync, execSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, linkSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { VERSION } from '../../src/lib/version.ts'
import { CLI_OUTPUT_DIRECTORY, NPM_TARBALL } from '../../tools/build/package-cli.ts'
import { formatArchiveName, formatExecutableName, getHostPlatform } from '../../tools/release/krew-manifest.ts'
import { CURRENT_BUILD } from '../framework/current-build.ts'
import { mention } from '../framework/mention.ts'

type Result = Readonly<{ status: number | null; stdout: string; stderr: string }>

const ROOT = join(import.meta.dirname, '../..')
const PLATFORM = getHostPlatform()
const IS_LINUX = PLATFORM.os === 'linux'
const IS_WINDOWS = PLATFORM.os === 'windows'
/** The space tests that no path is split. */
const home = mkdtempSync(join(tmpdir(), 'metallb cli-'))
const unpacked = join(home, 'executable')
const PACKAGES: readonly Readonly<{ kind: string; directory: string; extension?: string; build?: string }>[] = [
  { kind: 'npm package', directory: join(home, IS_WINDOWS ? 'npm' : 'npm/bin'), extension: IS_WINDOWS ? '.cmd' : '' },
  { kind: 'executable', directory: unpacked, extension: IS_WINDOWS ? '.exe' : '' },
  // npm leaves out the history, so this installation does not know its commit.
  ...(IS_LINUX ? [{ kind: 'installation from Git', directory: join(home, 'git/bin'), build: VERSION }] : []),
]
/** The only objects of the stand-in, by their resource. The ServiceAccount marks the namespace as an installation. */
const OBJECTS: Readonly<Record<string, object>> = {
  nodes: { metadata: { name: 'node-1' } },
  serviceaccounts: {
    metadata: { name: 'controller', labels: { app: 'metallb', 'app.kubernetes.io/name': 'metallb' } },
  },
}
const server = createServer(({ url = '' }, response) => {
  const resource = url.split('?')[0]?.split('/').at(-1) ?? ''
  const object = OBJECTS[resource]

  const isList = resource.endsWith('s')
  if (isList) response.end(JSON.stringify({ metadata: { resourceVersion: '1' }, items: object ? [object] : [] }))
  else response.writeHead(404).end()
})

before(async () => {
  cpSync(join(ROOT, 'examples/basics'), join(home, 'basics'), { recursive: true })
  const tarball = join(CLI_OUTPUT_DIRECTORY, NPM_TARBALL)
  const npm = IS_LINUX ? `"${join(ROOT, 'tools/third-party/npm')}"` : 'npm'
  execSync(`${npm} install --global --offline --prefix "${join(home, 'npm')}" "${tarball}"`, { stdio: 'pipe' })
  if (IS_LINUX) installFromGit(npm)

  mkdirSync(unpacked)
  // GNU tar would take the drive letter of a Windows path for the name of a host.
  const input = readFileSync(join(CLI_OUTPUT_DIRECTORY, formatArchiveName(PLATFORM)))
  execFileSync('tar', ['-xzf', '-'], { cwd: unpacked, input })
  const executable = formatExecutableName(PLATFORM)
  for (const name of ['metallb', 'kubectl_complete-metallb']) {
    linkSync(join(unpacked, executable), join(unpacked, executable.replace('kubectl-metallb', name)))
  }

  await once(server.listen(0, '127.0.0.1'), 'listening')
  const address = server.address()
  assert.ok(typeof address === 'object' && address)
  writeKubeconfig('kubeconfig', `http://127.0.0.1:${address.port}`)
  writeKubeconfig('unreachable', 'https://127.0.0.1:1')
})
after(() => {
  server.close()
  rmSync(home, { recursive: true, maxRetries: 5 })
})

/**
 * Installs the working tree through a repository of its own, which is then deleted. It uses the guide's options and the
 * latest npm, whose rules are the strictest. npm fetches the libraries.
 */
function installFromGit(npm: string): void {
  const repository = mkdtempSync(join(tmpdir(), 'metallb-git-'))
  const env = { ...process.env, GIT_DIR: join(repository, '.git'), GIT_WORK_TREE: ROOT }
  const commit = 'git -c user.name=test -c user.email=test@example.org commit --quiet --no-gpg-sign --message=test'

  try {
    execFileSync('git', ['init', '--quiet', repository])
    execSync(`git add --all && ${commit}`, { cwd: ROOT, env })

    const url = `git+${pathToFileURL(repository).href}`
    const guide = readFileSync(join(ROOT, 'docs/guides/install-cli.md'), 'utf8')
    const [, install] = /^npm (install .*) "git\+file:/m.exec(guide) ?? assert.fail('the guide has no such command')
    const options = { cwd: home, stdio: 'pipe' } as const
    execSync(`${npm} install --prefix latest --no-save --ignore-scripts npm@latest`, options)
    const latestNpm = join(home, 'latest/node_modules/.bin/npm')
    execSync(`"${latestNpm}" ${install} --prefer-offline --prefix git "${url}"`, {
      ...options,
      env: { ...process.env, NODE_USE_SYSTEM_CA: '1' },
    })
  } finally {
    rmSync(repository, { recursive: true })
  }
}

function writeKubeconfig(name: string, url: string): void {
  const kubeconfig = {
    'current-context': 'lab',
    clusters: [{ name: 'lab', cluster: { server: url, 'insecure-skip-tls-verify': true } }],
    users: [{ name: 'lab', user: { token: 'secret' } }],
    contexts: [{ name: 'lab', context: { cluster: 'lab', user: 'lab' } }],
  }
  writeFileSync(join(home, name), JSON.stringify(kubeconfig))
}

/** Runs a command line in the system's shell, which npm's launchers need on Windows. */
function run(line: string): Promise<Result> {
  // With this variable of the test runner, the installation from Git would start the tests' bundle instead of its sources.
  const env = { ...process.env, METALLB_TEST_MAIN: '' }

  return new Promise((resolve) => {
    const child = exec(line, { cwd: home, env }, (_error, stdout, stderr) =>
      resolve({ status: child.exitCode, stdout, stderr }),
    )
  })
}

const CASES = [
  { name: 'metallb', args: '--help', expected: mention('usage metallb <command>') },
  { name: 'kubectl-metallb', args: 'drain --help', expected: mention('usage', 'kubectl metallb drain') },
  { name: 'metallb', args: 'check basics', expected: mention('no problems') },
  { name: 'kubectl-metallb', args: 'simulate basics', expected: /"configured": ?true/ },
  { name: 'kubectl-metallb', args: 'explain code poolOverlap', expected: mention('poolOverlap', 'two pools') },
  { name: 'kubectl_complete-metallb', args: '--kubeconfig kubeconfig drain no', expected: /^node-1\n:4\n$/ },
]
for (const { kind, directory, extension = '', build = CURRENT_BUILD } of PACKAGES) {
  const runInstalled = (name: string, args: string) => run(`"${join(directory, name + extension)}" ${args}`)

  for (const { name, args, expected } of CASES) {
    test(`the ${kind} runs "${name} ${args}"`, async () => {
      const { status, stdout, stderr } = await runInstalled(name, args)
      assert.deepEqual({ status, stderr }, { status: 0, stderr: '' })
      assert.match(stdout, expected)
    })
  }

  test(`the ${kind} prints its version`, async () => {
    assert.deepEqual(await runInstalled('metallb', '--version'), { status: 0, stdout: `${build}\n`, stderr: '' })
  })

  test(`the ${kind} runs "metallb status" and finds that the cluster has no controller`, async () => {
    const flags = '--kubeconfig kubeconfig --metallb-namespace metallb-system -o json'
    const { status, stdout, stderr } = await runInstalled('metallb', `status ${flags}`)

    assert.equal(status, 1, stderr)
    assert.match(stdout, /"code": "noLeader"/)
  })

  test(`the ${kind} reports an unreachable API server with exit status 2`, async () => {
    const { status, stderr } = await runInstalled('kubectl-metallb', 'status --kubeconfig unreachable')
    assert.equal(status, 2)
    assert.match(stderr, mention('error', '127.0.0.1:1'))
    assert.equal(stderr.trimEnd().split('\n').length, 1, stderr)
  })
}

test('the archive of the executable has the licences of the project, its libraries and Node', () => {
  assert.deepEqual(
    readdirSync(unpacked)
      .filter((name) => /license/i.test(name))
      .toSorted(),
    ['LICENSE', 'node-license.txt', 'third-party-licenses.txt'],
  )
  assert.match(readFileSync(join(unpacked, 'node-license.txt'), 'utf8'), /^Node\.js is licensed/)
})
