// SPDX-License-Identifier: Apache-2.0
/**
 * Reads the memberlist key, and reads and writes the record that this node has joined the VIP. Both are on the host.
 */
import { createHash, createHmac } from 'node:crypto'
import { mkdir, open, rename, stat, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { getErrorMessage, OperationalError } from '../../../lib/errors.ts'
import { MIN_CONTROL_PLANE_KEY_BYTES } from '../../../model/node/control-plane.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import { DISK_FILE_READER, SECRET_KEY_FILE } from '../../../speaker/membership/config.ts'

/**
 * The key that the members gossip with. `warning` is set if other users can read the key file. The key is used anyway,
 * because that problem does not justify an outage of the API.
 */
export type GossipKey = Readonly<{ bytes: Uint8Array; warning: string | null }>

const JOINED_FILE = 'joined'
const GROUP_AND_OTHERS_MODE = 0o077

/**
 * Reads the key file and derives the gossip key from it and the VIP, so that neither the ordinary speakers nor the
 * nodes of another VIP can join, even with the same file. The result has a warning if other users can access the file.
 * Throws an OperationalError with the code `keyUnusable` if the file is missing, unreadable or too short.
 */
export async function readGossipKey(directory: string, vip: Ip): Promise<GossipKey> {
  const path = join(directory, SECRET_KEY_FILE)
  const fail = (reason: string) => {
    const fix = 'Create it on the first node with "metallb control-plane key", and copy that file to the others.'
    return new OperationalError({ code: 'keyUnusable' }, `The memberlist key ${path} ${reason}. ${fix}`)
  }

  const rethrow = (thrown: unknown) => Promise.reject(fail(`cannot be read (${getErrorMessage(thrown)})`))
  const content = await DISK_FILE_READER.read(path).catch(rethrow)
  if (content === null) throw fail('does not exist')

  // A key that was copied through a terminal often gains or loses its final newline. Latin-1 maps each byte to one
  // character, so a binary key survives the conversion to a string.
  const secret = Buffer.from(content)
    .toString('latin1')
    .replaceAll(/^[\t\n\r ]+|[\t\n\r ]+$/g, '')
  if (secret.length < MIN_CONTROL_PLANE_KEY_BYTES) {
    throw fail(`has ${secret.length} bytes, but needs at least ${MIN_CONTROL_PLANE_KEY_BYTES}`)
  }

  const { mode, uid } = await stat(path).catch(rethrow)
  const hasForeignOwner = uid !== 0 && uid !== process.geteuid?.()
  const isExposed = (mode & GROUP_AND_OTHERS_MODE) !== 0 || hasForeignOwner
  const warning = `Users other than root can access the memberlist key ${path}, and could take over the VIP with it. Run "chown root ${path}; chmod 600 ${path}".`

  const bytes = createHmac('sha256', Buffer.from(secret, 'latin1'))
    .update(`control-plane ${formatIp(vip)}`)
    .digest()
  return { bytes, warning: isExposed ? warning : null }
}

/** The record names the gossip key by its hash, so that it does not apply after the VIP or the key has changed. */
function formatRecord({ bytes }: GossipKey): string {
  return `${createHash('sha256').update(bytes).digest('hex')}\n`
}

/** Returns whether this node has held or joined the VIP with this key. An unreadable record counts as none. */
export async function hasJoinedBefore(directory: string, key: GossipKey): Promise<boolean> {
  const content = await DISK_FILE_READER.read(join(directory, JOINED_FILE)).catch(() => null)
  return content !== null && Buffer.from(content).toString() === formatRecord(key)
}

/**
 * Records that this node has joined the VIP. The record survives a power failure. Returns an error message, or null.
 */
export async function recordJoined(directory: string, key: GossipKey): Promise<string | null> {
  try {
    // The directory usually exists, and `writeFile` reports any other problem.
    await mkdir(directory, { mode: 0o700 }).catch(() => {})

    // A kill between creating and writing the file would otherwise leave an empty record.
    const temporary = join(directory, `${JOINED_FILE}.tmp`)
    await writeFile(temporary, formatRecord(key), { mode: 0o600, flush: true })
    await rename(temporary, join(directory, JOINED_FILE))

    // The new name is durable only after the directory has been flushed too.
    const handle = await open(directory)
    try {
      await handle.sync()
    } finally {
      await handle.close()
    }
    return null
  } catch (thrown) {
    return `This node cannot write to ${directory} (${getErrorMessage(thrown)}). After a restart, a host that answers for the VIP can keep it from announcing the VIP. Make the directory writable.`
  }
}
