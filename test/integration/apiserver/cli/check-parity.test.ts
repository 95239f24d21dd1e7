// SPDX-License-Identifier: Apache-2.0
/**
 * Checks that `metallb check` rejects exactly what a cluster rejects. The objects in the project's files are sent to an
 * API server with strict validation. Errors that involve several objects are left to the webhook tests, and the forms of
 * a file to kubectl-parity.test.ts.
 */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { runCheck } from '../../../../src/cli/check/main.ts'
import { SCHEMA_PROBLEM_CODES } from '../../../../src/manifests/validate-against-crd.ts'
import { CEL_VALIDATED_CODES } from '../../../../src/model/config/problem-codes.ts'
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, forEachConcurrently } from '../../../framework/apiserver/apply-manifests.ts'
import { getNestedField } from '../../../framework/apiserver/nested-field.ts'
import { buildNamespace } from '../../../framework/apiserver/object-builders.ts'
import { collectFileCases, collectServiceCases, type SchemaCase } from './schema-corpus.ts'

const OPTIONS = { strict: false, lbClass: [], podNetwork: [], serviceNetwork: [], output: 'json' } as const
let server: ApiServer
const directory = mkdtempSync(join(tmpdir(), 'metallb-verdicts-'))

before(async () => {
  server = await startApiServer({ audit: false })
  await server.client.apply(buildNamespace())
  await applyCrds(server.client)
})
after(async () => {
  rmSync(directory, { recursive: true })
  await server.stop()
})

/** Codes of the problems that an API server can detect from a single object. */
const SINGLE_OBJECT_CODES: ReadonlySet<string> = new Set([
  ...SCHEMA_PROBLEM_CODES,
  ...CEL_VALIDATED_CODES,
  'invalidMetadata',
  'invalidName',
  'noName',
  'notAnObject',
  'notYaml',
])

type CheckProblem = Readonly<{ severity: string; code: string; field: string; message: string }>

/** Returns the errors for which `check` rejects a text, or '' if it accepts the text. */
async function getCheckErrors(text: string, name: string): Promise<string> {
  const file = join(directory, name)
  writeFileSync(file, text)
  const { problems }: { problems: readonly CheckProblem[] } = JSON.parse((await runCheck([file], OPTIONS)).text)
  const errors = problems.filter(({ severity, code, field }) => {
    const isDuration = code === 'invalidDuration' && /^spec\.(?:connectTime|gracefulRestart\.restartTime)$/.test(field)
    return severity === 'error' && (SINGLE_OBJECT_CODES.has(code) || isDuration)
  })
  return errors.map(({ field, message }) => `${field}: ${message}`).join('; ')
}

async function getServerError({ object }: SchemaCase): Promise<string> {
  const metadata = getNestedField(object, 'metadata')
  const objectNamespace = object['kind'] === 'Service' ? 'default' : 'metallb-system'
  const placed = {
    ...object,
    metadata: { ...Object(metadata), namespace: objectNamespace, resourceVersion: undefined },
  }
  const moved: Manifest = JSON.parse(JSON.stringify(placed))
  const path = `${(await server.client.resolvePath(moved)).replace(/\/[^/]*$/, '')}?dryRun=All&fieldValidation=Strict`
  const { status, body } = await server.client.send('POST', path, { body: moved })
  return status === 201 ? '' : JSON.stringify(getNestedField(body, 'message') ?? status)
}

type IsDifferent = (results: Readonly<{ cluster: string; offline: string }>) => boolean
const isFalsePositive: IsDifferent = ({ cluster, offline }) => cluster === '' && offline !== ''

async function findDifferences(
  cases: readonly SchemaCase[],
  isDifferent: IsDifferent = ({ cluster, offline }) => (cluster === '') !== (offline === ''),
): Promise<string[]> {
  const found: string[] = []
  let count = 0
  await forEachConcurrently(cases, 8, async (one) => {
    const [cluster, offline] = [
      await getServerError(one),
      await getCheckErrors(JSON.stringify(one.object), `${count++}.json`),
    ]
    if (isDifferent({ cluster, offline })) {
      found.push(`${one.name} ${JSON.stringify(one.object)}: server ${cluster}; check ${offline}`)
    }
  })
  return found
}

test("metallb check and the API server agree on the validity of every metallb.io object in the project's files", async (context) => {
  // A v1beta1 BGPPeer needs the conversion webhook, which another test covers.
  const cases = collectFileCases().filter(
    ({ object }) => object['apiVersion'] !== 'metallb.io/v1beta1' || object['kind'] !== 'BGPPeer',
  )
  context.diagnostic(`${cases.length} objects`)
  assert.deepEqual(await findDifferences(cases), [])
})

test("metallb check rejects no LoadBalancer Service in the project's files that the API server accepts", async (context) => {
  const cases = collectServiceCases()
  context.diagnostic(`${cases.length} objects`)
  assert.deepEqual(await findDifferences(cases, isFalsePositive), [])
})
