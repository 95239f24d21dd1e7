// SPDX-License-Identifier: Apache-2.0
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createLog } from '../../../src/lib/log.ts'
import { createDirectoryStore } from '../../../src/manifests/store/directory-store.ts'
import { defineObjectSourceTests, type Manifest } from './object-source-suite.ts'

const options = { namespace: 'metallb-system', log: createLog('none') }

defineObjectSourceTests('directory', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'metallb-directory-'))
  const getManifestPath = ({ kind, metadata }: Manifest): string =>
    join(dir, `${kind}-${String(metadata['name'])}.json`)
  return {
    openController: () => createDirectoryStore(dir, { ...options, role: 'controller' }),
    openSpeaker: () => createDirectoryStore(dir, { ...options, role: 'speaker' }),
    apply: (manifest) => writeFile(getManifestPath(manifest), JSON.stringify(manifest)),
    delete: (manifest) => rm(getManifestPath(manifest)),
    close: () => rm(dir, { recursive: true }),
  }
})
