// SPDX-License-Identifier: Apache-2.0
/** Gives the real kubectl and the CLI the same inputs. The CLI must read them as kubectl does, or name the cause. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, before, test } from 'node:test'
import { runCheck } from '../../../../src/cli/check/main.ts'
import { loadManifests } from '../../../../src/cli/load-manifests.ts'
import type { KubeObject } from '../../../../src/lib/kube-object.ts'
import { mergeManifestFiles } from '../../../../src/manifests/merge-objects.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds } from '../../../framework/apiserver/apply-manifests.ts'
import { buildNamespace } from '../../../framework/apiserver/object-builders.ts'
import { FILE_CASES, WRITTEN_ANNOTATIONS, WRITTEN_POOL } from './kubectl-parity-files.ts'
import { testJsonPathParity } from './kubectl-parity-jsonpath.ts'
import { testKubeconfigParity } from './kubectl-parity-kubeconfig.ts'

const CHECK_OPTIONS = { strict: false, lbClass: [], podNetwork: [], serviceNetwork: [], output: 'json' } as const
let server: ApiServer
const root = mkdtempSync(join(tmpdir(), 'metallb-kubectl-parity-'))

before(async () => {
  server = await startApiServer({ audit: false })
  await server.client.apply(buildNamespace())
  await applyCrds(server.client)
})
after(async () => {
  rmSync(root, { recursive: true })
  await server.stop()
})

/** Writes files into a new directory, and returns its path. */
function writeDirectory(files: Iterable<readonly [string, string | Uint8Array]>): string {
  const directory = mkdtempSync(join(root, 'case-'))
  for (const [path, content] of files) {
    mkdirSync(dirname(join(directory, path)), { recursive: true })
    writeFileSync(join(directory, path), content)
  }
  return directory
}

/** Returns the objects that the API server would store if kubectl applied a directory, or null if either refuses it. */
function applyWithKubectl(directory: string): Readonly<{ objects: readonly KubeObject[] | null; stderr: string }> {
  const flags = ['--dry-run=server', '--validate=strict', '--output=json', `--kubeconfig=${server.kubeconfig}`]
  const { status, stdout, stderr } = spawnSync(server.kubectl, ['apply', ...flags, '-R', '-f', directory], {
    encoding: 'utf8',
  })
  if (status !== 0) return { objects: null, stderr }

  const printed: KubeObject & { items?: readonly KubeObject[] } = JSON.parse(stdout)
  return { objects: printed.items ?? [printed], stderr }
}

/** Omits what kubectl and the API server add to an object. They fill in much of a Service's spec. */
function selectWrittenFields({ kind, metadata: { name, labels, annotations }, spec }: KubeObject) {
  const { 'kubectl.kubernetes.io/last-applied-configuration': _, ...written } = { ...annotations }
  return { kind, name, labels: { ...labels }, annotations: written, spec: kind === 'Service' ? null : spec }
}

for (const { name, input, codes = [], isRefused = false, cause } of FILE_CASES) {
  const agreement = `the CLI and kubectl ${isRefused ? 'both refuse' : 'read the same objects from'}`

  test(`${cause ? 'the CLI explains why it cannot read' : agreement} a file with ${name}`, async () => {
    const isOneFile = typeof input === 'string' || input instanceof Uint8Array
    const directory = writeDirectory(isOneFile ? [['a.yaml', input]] : input)

    const { objects, stderr } = applyWithKubectl(directory)
    const { entries, problems } = mergeManifestFiles(await loadManifests([directory], { namespace: 'metallb-system' }))

    assert.equal(objects === null, isRefused, stderr)
    assert.deepEqual(
      problems.map(({ code }) => code),
      codes,
    )
    if (cause) {
      assert.match(problems[0]?.message ?? '', cause)
    } else if (objects === null) {
      // A malformed Namespace is only a warning.
      const strict = typeof input === 'string' && input.includes('kind: Namespace')
      assert.equal((await runCheck([directory], { ...CHECK_OPTIONS, strict })).status, 1)
    } else {
      const ours = entries.map(({ object }) => object && selectWrittenFields(object))
      assert.deepEqual(ours, objects.map(selectWrittenFields))
    }
  })
}

test('kubectl reads each string of the YAML that the CLI writes as the same string', () => {
  const { objects, stderr } = applyWithKubectl(writeDirectory([['a.yaml', WRITTEN_POOL]]))

  const read = objects?.map(selectWrittenFields).map(({ name, annotations }) => ({ name, annotations }))
  assert.deepEqual(read, [{ name: '0o17', annotations: WRITTEN_ANNOTATIONS }], stderr)
})

testKubeconfigParity(() => server.kubectl)
testJsonPathParity(() => server.kubectl)
