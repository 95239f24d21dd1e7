// SPDX-License-Identifier: Apache-2.0
/** Child process that serves large Service and EndpointSlice lists like an API server. Sends its URL over IPC. */
import { createServer } from 'node:http'
import { buildApiEndpointSlice, buildApiService } from './kube-objects.ts'

const COUNT = Number(process.argv[2])

/** Encodes a list response. Lists are encoded before the first request, so that only the client is measured. */
function encodeList(make: (index: number) => object): Buffer {
  const items = Array.from({ length: COUNT }, (_, index) => make(index))
  return Buffer.from(JSON.stringify({ kind: 'List', metadata: { resourceVersion: '200000' }, items }))
}

const lists = { services: encodeList(buildApiService), endpointslices: encodeList(buildApiEndpointSlice) }

const server = createServer((request, response) => {
  const { pathname, searchParams } = new URL(request.url ?? '', 'http://localhost')
  if (searchParams.has('watch')) response.flushHeaders()
  else response.end(pathname.endsWith('services') ? lists.services : lists.endpointslices)
}).listen(0, '127.0.0.1', () => {
  const address = server.address()
  if (typeof address === 'object') process.send?.(`http://127.0.0.1:${address?.port}`)
})
process.on('disconnect', () => process.exit(0))
