// SPDX-License-Identifier: Apache-2.0
/** Runs `metallb simulate` on the recipes of docs/guides/bgp.md, and checks the routes that each router gets. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { getNestedField, getNestedList } from '../../src/lib/unstructured.ts'
import { formatEndpointSliceYaml, formatNodeYaml, formatServiceYaml } from '../framework/builders/manifest-builders.ts'
import { parseCodeBlocks } from '../framework/markdown-blocks.ts'
import { readRepoFile } from '../framework/repo-files.ts'

const CLI = join(import.meta.dirname, '../../bin/metallb')
const CLUSTER = [
  formatNodeYaml('a', 'example.com/rack: r1'),
  formatNodeYaml('b', 'example.com/rack: r2'),
  formatServiceYaml('internal'),
  formatServiceYaml('public', '', ', labels: { exposure: public }'),
  formatEndpointSliceYaml('internal', 'a'),
  formatEndpointSliceYaml('public', 'a'),
].join('')

function readManifests(heading: string): string[] {
  const [, section = ''] = readRepoFile('docs/guides/bgp.md').split(`# ${heading}\n`)
  return parseCodeBlocks(section)[0]?.text.split('---\n') ?? assert.fail(`bgp.md has no YAML under "${heading}"`)
}

/** A route without a local preference has `null`, which `join` turns into a trailing space. */
const formatRoute = (route: unknown) =>
  ['node', 'peer', 'prepend', 'localPref']
    .flatMap((key) => getNestedField(route, key))
    .join(' ')
    .trim()

const ALL = ['a router', 'a router-2', 'b router', 'b router-2']
const BY_RACK = ['a router', 'b router-2']
const PREPENDED = ['a router', 'a router-2 64500 64500', 'b router', 'b router-2 64500 64500']
const PREFERRED = ['a router 200', 'a router-2 50', 'b router 200', 'b router-2 50']
/** The routes of the Services `internal` and `public`, each as node, peer, prepended AS numbers and local preference. */
const ROUTES_BY_RECIPE = {
  'Two routers': [ALL, ALL],
  'A router for each node or rack': [BY_RACK, BY_RACK],
  'Primary and backup by AS path prepending': [PREPENDED, PREPENDED],
  'Primary and backup by local preference': [PREFERRED, PREFERRED],
  'Routes for chosen Services': [['a router', 'b router'], ALL],
}

for (const [recipe, expected] of Object.entries(ROUTES_BY_RECIPE)) {
  test(`the recipe "${recipe}" of bgp.md yields the routes that it describes, without a warning`, () => {
    const manifests = ['Create a pool, a BGPPeer and a BGPAdvertisement', 'Two routers', recipe].flatMap(readManifests)
    // As with kubectl apply, a manifest replaces an earlier one of the same kind and name.
    const applied = new Map(manifests.map((text) => [text.split('\nspec:')[0], text]))
    const input = [CLUSTER, ...applied.values()].join('---\n')
    const result: unknown = JSON.parse(execFileSync(CLI, ['simulate', '-', '-o', 'json'], { input, encoding: 'utf8' }))
    assert.deepEqual(getNestedField(result, 'problems'), [])
    const routes = getNestedList(result, 'services').map((service) => getNestedList(service, 'bgp').map(formatRoute))
    assert.deepEqual(routes, expected)
  })
}

test('the values for all racks in bgp.md make each node send its routes to its gateway, without a warning', () => {
  const [values = ''] = readManifests('One BGPPeer for all racks')
  const objects = getNestedList(parse(values), 'objects').map((object) => JSON.stringify(object))
  const input = [CLUSTER, ...objects].join('\n---\n')

  const result: unknown = JSON.parse(execFileSync(CLI, ['simulate', '-', '-o', 'json'], { input, encoding: 'utf8' }))

  const [service] = getNestedList(result, 'services')
  assert.deepEqual(getNestedField(result, 'problems'), [])
  assert.deepEqual(getNestedList(service, 'bgp').map(formatRoute), ['a rack', 'b rack'])
})
