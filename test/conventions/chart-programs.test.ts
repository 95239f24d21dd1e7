// SPDX-License-Identifier: Apache-2.0
/** Checks that the tests run each program that the chart installs, in the chart's minor version. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isMap, parseDocument, visit } from 'yaml'
import { listRepoFiles, readRepoFile } from '../framework/repo-files.ts'

const CHART = 'deploy/helm/metallb'
const TESTED_PROGRAMS = 'tools/third-party/chart-programs'

/** Returns `REPOSITORY MINOR_VERSION` for each image in the chart's values that this project does not build. */
function listChartImages(): string[] {
  const images: string[] = []
  const values = parseDocument(readRepoFile(`${CHART}/values.yaml`), { schema: 'failsafe' })

  visit(values, (_, node) => {
    if (!isMap(node) || !node.has('repository')) return

    const repository = String(node.get('repository'))
    const minorVersion = String(node.get('tag')).split(/[.-]/, 2).join('.')
    if (!repository.startsWith('metallb-ts/')) images.push(`${repository} ${minorVersion}`)
  })

  return images
}

/** Returns `REPOSITORY MINOR_VERSION` for each program that the tests unpack. */
function listTestedImages(): string[] {
  return readRepoFile(TESTED_PROGRAMS).match(/^[^#\s]+ \S+/gm) ?? []
}

test(`${TESTED_PROGRAMS} has each image of another project in the chart, with the same minor version`, () => {
  assert.deepEqual(listTestedImages().toSorted(), listChartImages().toSorted())
})

test("the chart's templates take every image from the values", () => {
  const templates = listRepoFiles().filter((path) => path.startsWith(`${CHART}/templates/`))
  const imageLines = templates.flatMap((path) => readRepoFile(path).match(/^[\s-]*image: .*/gm) ?? [])

  assert.notEqual(imageLines.length, 0)
  assert.deepEqual(
    imageLines.filter((line) => !/image: \{\{ (?:include "metallb\.image"|\$image\.repository) /.test(line)),
    [],
  )
})
