// SPDX-License-Identifier: Apache-2.0
/** Derives the BGP configuration in effect from the users' edits, by the documented rules and without the speaker's code. */
import {
  type AdvertisementConfig,
  type ClusterConfig,
  type PeerConfig,
  ROUTER_NAMES,
  type RouterName,
} from './bgp-config.ts'

export type EffectivePeer = Readonly<PeerConfig & { password: string | null }>

/** A valid BGP configuration. It lacks the objects that do not exist. */
export type EffectiveConfig = Readonly<{
  peers: ReadonlyMap<RouterName, EffectivePeer>
  advertisement: Readonly<AdvertisementConfig> | null
}>

export class ConfigOracle {
  /** The configuration that the speaker must be using. While any BGP object is invalid, it is the last valid one. */
  effective: EffectiveConfig = { peers: new Map(), advertisement: null }
  /** The last usable password of each Secret that is in use. A password outlasts its Secret. */
  readonly #passwords = new Map<string, string>()

  onEdit(config: ClusterConfig): void {
    for (const [name, { state, password }] of config.secrets) {
      if (state === 'usable') this.#passwords.set(name, password)
    }

    this.effective = this.#resolve(config) ?? this.effective

    const peers = [...Object.values(config.peers), ...this.effective.peers.values()].filter(({ exists }) => exists)
    for (const name of this.#passwords.keys()) {
      if (!peers.some(({ secretName }) => secretName === name)) this.#passwords.delete(name)
    }
  }

  /**
   * While the configuration is invalid, a changed password reaches only a new speaker, because the saved configuration
   * contains no passwords. docs/reference/limits.md states this exception.
   */
  onSpeakerStart(): void {
    const peers = new Map<RouterName, EffectivePeer>()
    for (const [router, peer] of this.effective.peers) {
      peers.set(router, { ...peer, password: this.#passwords.get(peer.secretName ?? '') ?? peer.password })
    }

    this.effective = { ...this.effective, peers }
  }

  /** Returns null if a BGP object is invalid. */
  #resolve(config: ClusterConfig): EffectiveConfig | null {
    const advertisement = config.advertisement.exists ? { ...config.advertisement } : null
    if (advertisement?.mistake) return null

    const peers = new Map<RouterName, EffectivePeer>()
    for (const router of ROUTER_NAMES) {
      const peer = config.peers[router]
      if (!peer.exists) continue

      const password = peer.secretName === null ? null : this.#findPassword(config, peer.secretName)
      if (peer.mistake || password === undefined) return null
      peers.set(router, { ...peer, password })
    }

    return { peers, advertisement }
  }

  #findPassword({ secrets }: ClusterConfig, secretName: string): string | undefined {
    // A password that is too long causes only a warning. No router has it.
    const isTooLong = secrets.get(secretName)?.state === 'tooLong'
    return this.#passwords.get(secretName) ?? (isTooLong ? 'too long' : undefined)
  }
}
