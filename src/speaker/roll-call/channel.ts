// SPDX-License-Identifier: Apache-2.0
/** Encrypts and sends the messages of the roll call, and decrypts those that arrive. */
import { encrypt } from '../../gossip/crypto.ts'
import { decryptReceived, Keyring, type MemberlistKey } from '../../gossip/keyring.ts'
import type { Link } from '../../net/links.ts'
import type { OpenRollCallSocket, RollCallSocket } from '../../net/roll-call-socket.ts'
import type { MemberlistConfig } from '../membership/config.ts'
import { decodeRollCall, encodeRollCall, type RollCallMessage } from './codec.ts'

/** Speakers whose memberlist is not encrypted either all use this key. */
const PUBLIC_KEY = new Uint8Array(32)

/** A message with the index of the link on which it has arrived, and the MAC address of its sender. */
export type ReceivedMessage = Readonly<{ message: RollCallMessage; index: number; mac: string }>

export class RollCallChannel {
  readonly #key: MemberlistKey
  /** Keeps a frame from passing as gossip, or as a frame of another memberlist with the same key. */
  readonly #additional: Uint8Array
  readonly #socket: RollCallSocket

  /** Throws an OperationalError if the socket cannot be opened. */
  constructor(
    { key, bind }: Pick<MemberlistConfig, 'key' | 'bind'>,
    openSocket: OpenRollCallSocket,
    listener: (messages: readonly ReceivedMessage[]) => void,
  ) {
    this.#key = key ?? PUBLIC_KEY
    this.#additional = Buffer.from(`roll call ${bind.port}`)

    this.#socket = openSocket((datagrams) => {
      const messages = datagrams.flatMap(({ payload, index, mac }) => {
        const plain = decryptReceived(payload, this.#key, this.#additional)
        const message = plain && decodeRollCall(plain)
        return message && !('malformed' in message) ? { message, index, mac } : []
      })
      listener(messages)
    })
  }

  /** Broadcasts a message. During a key change, it is sent with both keys, because a speaker may have either. */
  send(message: RollCallMessage, link: Link): void {
    const keys = this.#key instanceof Keyring ? this.#key.listBroadcastKeys() : [this.#key]

    for (const frame of encodeRollCall(message)) {
      for (const key of keys) this.#socket.send(encrypt(frame, { key, additional: this.#additional }), link)
    }
  }

  close(): void {
    this.#socket.close()
  }
}
