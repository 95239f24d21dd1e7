// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { runCheck } from './main.ts'
import { OUTPUT_FORMATS } from './report.ts'

const SECRET = 'hunter2'
const HEAD = 'apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {name: lan}\n'
const CONTENTS = [`${HEAD}spec: {addresses: []} # ${SECRET}\n`, `${HEAD}spec: {addresses: ]} # ${SECRET}\n`]

const CASES = [
  { name: 'a link to a file outside', link: 'repo/a.yaml', target: 'repo-private/pool.yaml', paths: ['repo'] },
  { name: 'a link to a directory outside', link: 'repo/sub', target: 'repo-private', paths: ['repo'] },
  {
    name: 'a named link to a file outside',
    link: 'repo/a.yaml',
    target: 'repo-private/pool.yaml',
    paths: ['repo/a.yaml'],
  },
  {
    name: 'a link into another named directory',
    link: 'repo/a.yaml',
    target: 'repo-private/pool.yaml',
    paths: ['repo', 'repo-private'],
    isPrinted: true,
  },
  { name: 'a named link to a directory', link: 'alias', target: 'repo-private', paths: ['alias'], isPrinted: true },
]

for (const { name, link, target, paths, isPrinted = false } of CASES) {
  test(`check reports the error behind ${name}, ${isPrinted ? 'with' : 'without'} its source line`, async (t) => {
    const root = mkdtempSync(join(tmpdir(), 'metallb-links-'))
    t.after(() => rmSync(root, { recursive: true }))
    mkdirSync(join(root, 'repo'))
    mkdirSync(join(root, 'repo-private'))
    symlinkSync(join(root, target), join(root, link))

    for (const content of CONTENTS) {
      writeFileSync(join(root, 'repo-private/pool.yaml'), content)

      for (const output of OUTPUT_FORMATS) {
        const options = { output, strict: false, lbClass: [], podNetwork: [], serviceNetwork: [] }
        const { text, status } = await runCheck(
          paths.map((path) => join(root, path)),
          options,
        )

        assert.equal(status, 1)
        assert.equal(text.includes(SECRET), isPrinted && output === 'text', text)
      }
    }
  })
}
