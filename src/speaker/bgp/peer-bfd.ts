// SPDX-License-Identifier: Apache-2.0
/**
 * Manages the BFD sessions with BGP peers. The native thread that sends BFD packets starts with the first peer that has
 * a BFD profile and keeps running.
 */
import {
  type BfdSessionConfig,
  BfdSessionManager,
  type BfdSessionManagerOptions,
  type BfdSessionStatus,
} from '../../bfd/session-manager.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { BfdFastPath } from '../../net/bfd-fast-path.ts'

type BfdCallbacks = Pick<BfdSessionManagerOptions, 'onUp' | 'onDown' | 'onPeerRestart' | 'onOldSessionGone'>
type PeerBfdOptions = Omit<BfdSessionManagerOptions, 'fastPath' | keyof BfdCallbacks> &
  Readonly<{ openFastPath(): BfdFastPath }>

/** Returns the interface index of a link or VRF device, or null if there is none of that name. */
export type InterfaceIndexLookup = (device: string) => number | null

/** Runs the BFD sessions of the BGP peers that have a BFD profile. */
export class BgpPeerBfdManager {
  readonly #options: PeerBfdOptions
  readonly #callbacks: BfdCallbacks
  #sessions: BfdSessionManager | null = null
  #configs: readonly BfdSessionConfig[] = []
  /**
   * Interface index of each device when its sessions were opened. A socket stays bound to that index even if the device
   * is recreated.
   */
  readonly #indexes = new Map<string, number>()
  /** The last error that was logged about starting BFD. */
  #lastError: string | null = null
  #isQuiet = false

  constructor(options: PeerBfdOptions, callbacks: BfdCallbacks) {
    this.#options = options
    this.#callbacks = callbacks
  }

  /** Sets the desired BFD sessions and closes all others. */
  configure(configs: readonly BfdSessionConfig[], getIndex: InterfaceIndexLookup): void {
    this.#configs = configs
    if (configs.length > 0) this.#sessions ??= this.#tryOpen()

    // The sessions on a recreated device are closed first, so that they are opened again on the new device.
    const recreated = this.#refreshDeviceIndexes(getIndex)
    if (recreated.size > 0) {
      this.#sessions?.configure(configs.filter((config) => !recreated.has(getBoundDevice(config))))
    }
    this.#sessions?.configure(configs)
  }

  /** Returns whether the peer's BFD session is Up, or null if it has none. */
  isUp(name: string): boolean | null {
    return this.#sessions?.isUp(name) ?? null
  }

  /** Returns whether the peer may still have the BFD session of this node's previous speaker. */
  mayHaveOldSession(name: string): boolean {
    return this.#sessions?.mayHaveOldSession(name) ?? false
  }

  /**
   * Returns the peer's BFD configuration while its session is Up or has not yet been declared down, and null otherwise.
   */
  getLiveConfig(name: string): BfdSessionConfig | null {
    return this.#isLive(name) ? (this.#configs.find((config) => config.name === name) ?? null) : null
  }

  onBgpEstablished(name: string): void {
    this.#sessions?.onBgpUp(name)
  }

  views(): Iterable<BfdSessionStatus> {
    return this.#sessions?.listStatuses() ?? []
  }

  /** Returns the number of dropped BFD packets by reason. */
  drops(): Readonly<Record<string, number>> {
    return this.#sessions?.getDropCounts() ?? {}
  }

  /** Suppresses warnings about BFD sessions going down, because the speaker is closing them itself. */
  stopReporting(): void {
    this.#isQuiet = true
  }

  close(): void {
    this.#sessions?.close()
    this.#sessions = null
  }

  /**
   * Updates the stored interface indexes, and returns the devices whose sessions must be reopened. A device that was
   * deleted and created again has the same name but a new index, and the old sockets no longer work.
   */
  #refreshDeviceIndexes(getIndex: InterfaceIndexLookup): ReadonlySet<string> {
    const devices = new Set(this.#configs.map(getBoundDevice))
    for (const device of this.#indexes.keys()) {
      if (!devices.has(device)) this.#indexes.delete(device)
    }

    const devicesWithLiveSession = new Set(this.#configs.filter(({ name }) => this.#isLive(name)).map(getBoundDevice))
    const recreated = new Set<string>()
    for (const device of devices) {
      const storedIndex = this.#indexes.get(device)
      const index = getIndex(device)
      if (index === null || index === storedIndex) continue

      // A live session stays on the old device, so that BFD itself detects the failure. The old index stays stored
      // while the session is live, so that a later call still sees the device as recreated.
      const isRecreated = storedIndex !== undefined
      if (isRecreated && devicesWithLiveSession.has(device)) continue

      if (isRecreated) recreated.add(device)
      this.#indexes.set(device, index)
    }

    return recreated
  }

  #isLive(name: string): boolean {
    return this.isUp(name) === true || this.#sessions?.isInRestartGrace(name) === true
  }

  #tryOpen(): BfdSessionManager | null {
    const { openFastPath, clock, random, log: baseLog } = this.#options
    const warn: Log['warn'] = (...line) => {
      if (!this.#isQuiet) baseLog.warn(...line)
    }

    try {
      return new BfdSessionManager({
        fastPath: openFastPath(),
        clock,
        random,
        log: { ...baseLog, warn },
        ...this.#callbacks,
      })
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      if (this.#lastError !== thrown.message) {
        baseLog.warn(`cannot start BFD: ${thrown.message}`, { event: 'bfdNotOpened' })
      }

      this.#lastError = thrown.message
      return null
    }
  }
}

/** Returns the device to which a BFD session's sockets are bound, or '' if they are unbound. */
function getBoundDevice({ link, device }: BfdSessionConfig): string {
  return link ?? device ?? ''
}
