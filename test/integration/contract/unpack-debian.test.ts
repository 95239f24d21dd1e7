// SPDX-License-Identifier: Apache-2.0
/** Tests tools/third-party/unpack-debian with the real apt: the versions that it provides, and its errors. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { getNestedString } from '../../../src/lib/unstructured.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { mention } from '../../framework/mention.ts'
import { fetchChartPrograms } from '../../framework/netns/chart-programs.ts'

const ROOT = join(import.meta.dirname, '../../..')
const VALUES: unknown = parse(readFileSync(join(ROOT, 'deploy/helm/metallb/values.yaml'), 'utf8'))
const POWERDNS = getMinorVersion('dns')
const HAPROXY = getMinorVersion('balancer')

function getMinorVersion(server: 'dns' | 'balancer'): string {
  return getNestedString(VALUES, 'fleet', server, 'image', 'tag').split(/[.-]/, 2).join('.')
}

/**
 * Runs the script with an empty cache, against a local archive that lists the chart's PowerDNS and these versions of
 * HAProxy. All of them depend on a library that the archive lacks.
 */
function unpackFromArchive(haproxyVersions: readonly string[]) {
  const archive = createScratchDirectory('archive')
  const cache = createScratchDirectory('cache')
  const packages = [
    { name: 'pdns-server', version: `${POWERDNS}.0-1` },
    { name: 'pdns-backend-lmdb', version: `${POWERDNS}.0-1` },
    { name: 'systemd-standalone-sysusers', version: '1' },
    ...haproxyVersions.map((version) => ({ name: 'haproxy', version })),
  ]

  const entries = packages.map(
    ({ name, version }) =>
      `Package: ${name}\nVersion: ${version}\nArchitecture: all\nDepends: libgone\nFilename: ${name}.deb\nSize: 1\n`,
  )
  writeFileSync(join(archive, 'Packages'), entries.join('\n'))

  const sources = join(archive, 'sources.list')
  writeFileSync(sources, `deb [trusted=yes] file:${archive} ./\n`)

  const { status, stdout, stderr } = spawnSync(join(ROOT, 'tools/third-party/unpack-debian'), ['chart'], {
    env: { ...process.env, METALLB_TEST_CACHE: cache, METALLB_DEBIAN_SOURCES: sources },
    encoding: 'utf8',
  })
  return { status, stdout, stderr, cachedFiles: readdirSync(cache) }
}

const PROGRAMS = [
  { name: 'pdns_server', flag: '--version', minorVersion: POWERDNS },
  { name: 'haproxy', flag: '-v', minorVersion: HAPROXY },
]
for (const { name, flag, minorVersion } of PROGRAMS) {
  test(`unpack-debian provides ${name} in the chart's minor version`, () => {
    const printed = execFileSync(join(fetchChartPrograms(), name), [flag], { encoding: 'utf8' })

    assert.equal(/ (\d+\.\d+)\.\d/.exec(printed)?.[1], minorVersion, printed)
  })
}

test("unpack-debian names the versions that Debian has once the chart's version is gone, and caches nothing", () => {
  const { stderr, ...result } = unpackFromArchive(['99.0.1-1', `${HAPROXY}0.1-1`])

  assert.deepEqual(result, { status: 1, stdout: '', cachedFiles: [] })
  assert.match(stderr, mention(`haproxy ${HAPROXY}`, '99.0.1-1', 'values.yaml', 'METALLB_DEBIAN_SOURCES'))
})

test("unpack-debian selects the newest patch of the chart's version, and names it if a dependency is missing", () => {
  const { stderr, ...result } = unpackFromArchive([`${HAPROXY}.9-1`, '99.0.1-1', `${HAPROXY}.10-1`])

  assert.deepEqual(result, { status: 1, stdout: '', cachedFiles: [] })
  assert.match(stderr, mention('dependencies', `haproxy=${HAPROXY}.10-1`, 'METALLB_DEBIAN_SOURCES'))
})
