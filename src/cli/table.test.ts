// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatTable } from './table.ts'

test('formatTable aligns the columns after wide characters and combining marks', () => {
  const table = formatTable(['東京都', 'e\u0301'], { SITE: (site) => site, UP: () => 'yes' })
  assert.equal(table, 'SITE    UP\n東京都  yes\ne\u0301       yes\n')
})
