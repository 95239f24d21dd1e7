// SPDX-License-Identifier: Apache-2.0
/**
 * A proxy in front of a real API server, which answers the reads of some kinds from generated objects. Creating the
 * objects of all shapes in the API server would take longer than the whole benchmark. Like the API server, the proxy
 * speaks HTTP/1.1 and HTTP/2 over TLS, evaluates selectors, serves pages, and compresses large responses.
 */
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createSecureServer, type Http2ServerRequest, type Http2ServerResponse } from 'node:http2'
import { Agent, request as requestUpstream } from 'node:https'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import type { ApiServer } from '../../framework/apiserver/api-server.ts'
import { createAdminUser, generateCertificates, writeKubeconfig } from '../../framework/apiserver/credentials.ts'
import { getNestedField } from '../../framework/apiserver/nested-field.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import type { ShapeObject } from './objects.ts'

export type ApiServerFront = Readonly<{
  kubeconfig: string
  /** Replaces the objects that are served. Those of other kinds than KINDS_BY_PLURAL are ignored. */
  setObjects(objects: readonly ShapeObject[]): void
}>

const KINDS_BY_PLURAL: Readonly<Record<string, string>> = {
  services: 'Service',
  endpointslices: 'EndpointSlice',
  nodes: 'Node',
  namespaces: 'Namespace',
  pods: 'Pod',
  configmaps: 'ConfigMap',
  ipaddresspools: 'IPAddressPool',
  l2advertisements: 'L2Advertisement',
  bgpadvertisements: 'BGPAdvertisement',
  bgppeers: 'BGPPeer',
  servicel2statuses: 'ServiceL2Status',
  servicebgpstatuses: 'ServiceBGPStatus',
  configurationstates: 'ConfigurationState',
}
const RESOURCE_PATH =
  /^\/apis?\/(?<apiVersion>v1|[^/]+\/v[^/]+)(?:\/namespaces\/(?<namespace>[^/]+))?\/(?<plural>[^/]+)(?:\/(?<name>[^/]+))?$/
/** The API server compresses a response from this size on. */
const MIN_COMPRESSED_BYTES = 128 * 1024
const CONNECTION_HEADER = /^(?::.*|host|connection|keep-alive|transfer-encoding)$/
const ADDRESS = '127.0.0.1'

/** Starts the proxy. It does not keep the process alive. */
export async function startApiServerFront(upstream: ApiServer): Promise<ApiServerFront> {
  const directory = createScratchDirectory('front')
  const { caFile, certFile, keyFile } = await generateCertificates(directory, [ADDRESS])
  const agent = new Agent({ ca: readFileSync(upstream.caFile), allowPartialTrustChain: true, keepAlive: true })
  let objectsByKind: ReadonlyMap<string, readonly ShapeObject[]> = new Map()

  const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile), allowHTTP1: true }
  const server = createSecureServer(tls, (request, response) => {
    const url = new URL(request.url, upstream.url)
    const found = request.method === 'GET' ? findResponse(url, objectsByKind) : undefined
    if (found) sendJson(request, response, found)
    else forward(request, response, { url, agent })
  })
  await once(server.listen(0, ADDRESS).unref(), 'listening')

  const kubeconfig = join(directory, 'kubeconfig')
  const url = `https://${ADDRESS}:${Number(getNestedField(server.address(), 'port'))}`
  writeKubeconfig(kubeconfig, { url, caFile, user: { ...createAdminUser(), token: upstream.adminToken } })

  return {
    kubeconfig,
    setObjects(objects) {
      objectsByKind = Map.groupBy(objects, ({ kind }) => kind)
    },
  }
}

/** Returns the object or the page of a list that a URL names, or undefined if the API server must answer. */
function findResponse(
  { pathname, searchParams }: URL,
  objectsByKind: ReadonlyMap<string, readonly ShapeObject[]>,
): object | undefined {
  const { apiVersion, namespace, plural = '', name } = RESOURCE_PATH.exec(pathname)?.groups ?? {}
  const kind = KINDS_BY_PLURAL[plural]
  if (kind === undefined) return undefined

  const hasFields = parseSelector(searchParams.get('fieldSelector'))
  const hasLabels = parseSelector(searchParams.get('labelSelector'))
  const selected = (objectsByKind.get(kind) ?? []).filter(
    (object) =>
      (namespace === undefined || object.metadata.namespace === namespace) &&
      hasFields((path) => getNestedField(object, ...path.split('.'))) &&
      hasLabels((key) => object.metadata.labels?.[key]),
  )
  if (name !== undefined) return selected.find(({ metadata }) => metadata.name === name)

  const start = Number(searchParams.get('continue'))
  const end = start + (Number(searchParams.get('limit')) || selected.length)
  const metadata = { resourceVersion: '1', ...(end < selected.length && { continue: String(end) }) }
  return { apiVersion, kind: `${kind}List`, metadata, items: selected.slice(start, end) }
}

/** Parses the requirements `key`, `key=a`, `key!=a` and `key in (a,b)` into a test of an object's values. */
function parseSelector(selector: string | null): (getValue: (key: string) => unknown) => boolean {
  const requirements = (selector?.match(/(?:[^,(]|\([^)]*\))+/g) ?? []).map((text) => {
    const [, key, operator, values = ''] = /^([\w./-]+)(?:(=|!=| in )\(?([^)]*)\)?)?$/.exec(text) ?? []
    if (key === undefined) throw new Error(`unsupported selector: ${text}`)
    return { key, operator, values: new Set<unknown>(values.split(',')) }
  })

  return (getValue) =>
    requirements.every(({ key, operator, values }) => {
      if (operator === undefined) return getValue(key) !== undefined
      return values.has(getValue(key)) !== (operator === '!=')
    })
}

function sendJson(request: Http2ServerRequest, response: Http2ServerResponse, value: object): void {
  const text = JSON.stringify(value)
  const isCompressed = text.length >= MIN_COMPRESSED_BYTES && request.headers['accept-encoding']?.includes('gzip')

  response.writeHead(200, { 'content-type': 'application/json', ...(isCompressed && { 'content-encoding': 'gzip' }) })
  response.end(isCompressed ? gzipSync(text, { level: 1 }) : text)
}

function forward(
  request: Http2ServerRequest,
  response: Http2ServerResponse,
  { url, agent }: Readonly<{ url: URL; agent: Agent }>,
): void {
  const headers = omitConnectionHeaders(request.headers)
  const forwarded = requestUpstream(url, { method: request.method, headers, agent }, (answer) => {
    response.writeHead(answer.statusCode ?? 502, omitConnectionHeaders(answer.headers))
    answer.pipe(response)
  })

  request.pipe(forwarded.on('error', () => response.destroy()))
}

/** Omits the headers that are valid only in one version of HTTP, or for one connection. */
function omitConnectionHeaders(headers: NodeJS.Dict<string | string[]>): NodeJS.Dict<string | string[]> {
  return Object.fromEntries(Object.entries(headers).filter(([name]) => !CONNECTION_HEADER.test(name)))
}
