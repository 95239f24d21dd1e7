// SPDX-License-Identifier: Apache-2.0
/** Tests `control-plane manifest` and `control-plane key`. test/packaging/ compares the Pod with the chart's. */
import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { runCommandLine } from '../../../../test/framework/fake/cli-command-line.ts'
import { FakeCommandContext } from '../../../../test/framework/fake/cli-context.ts'

const MANIFEST = 'manifest --address 192.0.2.10 --peers 192.0.2.11'
const root = mkdtempSync(join(tmpdir(), 'metallb-control-plane-'))
after(() => rmSync(root, { recursive: true }))

async function run(line: string) {
  const context = new FakeCommandContext()
  const status = await runCommandLine(context, ['control-plane', ...line.split(' ')])
  return { status, stdout: context.stdout, stderr: context.stderr }
}

const INVALID_MANIFESTS = [
  { line: 'manifest --peers 192.0.2.11', expected: /--address is required/ },
  { line: `${MANIFEST} --peers 192.0.2.10`, expected: /is also in --peers/ },
  { line: `${MANIFEST} --metrics-port 6443`, expected: /--metrics-port and --ports both use TCP port 6443/ },
  { line: `${MANIFEST} --ports 6443,9345 --proxy-port 7473`, expected: /--proxy-port and --metrics-port both/ },
  { line: `${MANIFEST} --bfd-port 7950`, expected: /both use UDP port 7950/ },
  { line: `${MANIFEST} --registry https://example.org`, expected: /--registry and --tag: .* is not an image/ },
  { line: `${MANIFEST} --file /nonexistent/pod.yaml`, expected: /cannot write \/nonexistent\/pod\.yaml \(ENOENT\)/ },
]
for (const { line, expected } of INVALID_MANIFESTS) {
  test(`control-plane ${line} prints only an error, and exits with 2`, async () => {
    const { status, stdout, stderr } = await run(line)
    assert.deepEqual({ status, stdout }, { status: 2, stdout: '' })
    assert.match(stderr, expected)
  })
}

test('control-plane manifest --file writes the printed manifest, and keeps it if a later call is invalid', async () => {
  const directory = mkdtempSync(join(root, 'manifests-'))
  const file = join(directory, 'pod.yaml')
  assert.equal((await run(`${MANIFEST} --file ${file}`)).status, 0)
  assert.equal((await run(`${MANIFEST} --ports 0 --file ${file}`)).status, 2)
  assert.equal(readFileSync(file, 'utf8'), (await run(MANIFEST)).stdout)
  assert.deepEqual(readdirSync(directory), ['pod.yaml'])
})

test('control-plane key creates a private key once, never prints it, and reports an exposed or short key', async () => {
  const [line, file] = [`key --key-dir ${root}/key`, `${root}/key/secretkey`]
  const first = await run(line)
  const key = readFileSync(file, 'utf8')
  assert.deepEqual([first.status, statSync(file).mode & 0o777], [0, 0o600])
  assert.ok(!first.stdout.includes(key.trim()))
  assert.equal((await run(line)).stdout, first.stdout.replace(`Created ${file}`, `${file} exists and was not changed`))
  chmodSync(file, 0o644)
  assert.match((await run(line)).stderr, /chmod 600/)
  assert.equal(readFileSync(file, 'utf8'), key)
  writeFileSync(file, '')
  assert.equal((await run(line)).status, 1)
  assert.equal(readFileSync(file, 'utf8'), '')
})
