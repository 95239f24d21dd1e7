// SPDX-License-Identifier: Apache-2.0
/** Follows the file with the memberlist key, so that the key can change while the speakers run. */
import { watchFile } from 'node:fs'
import { join } from 'node:path'
import { Keyring } from '../../gossip/keyring.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type MemberlistConfig, readSecretKey, SECRET_KEY_FILE } from './config.ts'

/** The file is polled, because a busy node may have no inotify instance left. */
const POLL_INTERVAL_MS = 1000

/** Gives each new secret in `directory` to the keyring of the configuration. */
export function watchMemberlistKey(config: MemberlistConfig, directory: string, log: Log): void {
  const keyring = config.key
  if (!(keyring instanceof Keyring)) return

  keyring.onSwitch(() => log.info('sending with the new memberlist key', { event: 'memberlistKeyChanged' }))

  const reload = async () => {
    try {
      const secret = await readSecretKey(directory)
      const hasChanged = secret && keyring.replace(secret)
      if (hasChanged) log.info('accepting a new memberlist key beside the old one', { event: 'memberlistKeyAccepted' })
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      log.warn(`${thrown.message}; keeping the current key`)
    }
  }

  const options = { interval: POLL_INTERVAL_MS, persistent: false }
  const onChange = () => runInBackground('reading the memberlist key', reload())
  watchFile(join(directory, SECRET_KEY_FILE), options, onChange)

  // The file may have changed since the configuration was read.
  onChange()
}
