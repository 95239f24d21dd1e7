// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:https'
import { test } from 'node:test'
import { generateCertificates } from '../../../../test/framework/apiserver/credentials.ts'
import { createScratchDirectory } from '../../../../test/framework/apiserver/scratch-directory.ts'
import { getNestedField } from '../../../lib/unstructured.ts'
import { ApiServerProbe } from './api-server-probe.ts'
import type { ProbeOutcome } from './backend-health.ts'

test("ApiServerProbe sends its token to a server whose cluster's CA is an intermediate", async (t) => {
  const { caFile, certFile, keyFile } = await generateCertificates(createScratchDirectory('probe'), [])
  const server = createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) }, ({ headers }, response) =>
    response.writeHead(headers.authorization === 'Bearer a' ? 200 : 401).end(),
  )
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.after(() => server.close().closeAllConnections())

  const outcome = Promise.withResolvers<ProbeOutcome>()
  const port = Number(getNestedField(server.address(), 'port'))
  const options = { host: '127.0.0.1', port, path: '/readyz', onOutcome: outcome.resolve }
  const probe = new ApiServerProbe(options, () => ({ token: 'a', ca: readFileSync(caFile, 'utf8') }))
  t.after(() => probe.close())

  probe.send()

  assert.equal(await outcome.promise, 'passed')
})
