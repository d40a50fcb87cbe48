// Maps keys to their newest offset within a fixed memory budget. Whole keys are stored and compared,
// so a hash collision costs time and never a record.
//
//   slots   open addressing; 0 or an entry's position + 1
//   entry   f64 offset │ u32 hash │ u32 key length │ key

const HASH_AT = 8
const LENGTH_AT = 12
const KEY_AT = 16
const SLOTS_MIN = 4

export type KeyHash = (key: Uint8Array) => number

export function seededHash(seed: number): KeyHash {
  return (key) => {
    let hash = seed
    for (let i = 0; i < key.length; i++) {
      hash = Math.imul(hash ^ (key[i] as number), 0x9e3779b1)
      hash ^= hash >>> 15
    }
    return hash >>> 1
  }
}

export class KeyMap {
  private readonly hash: KeyHash
  private readonly slots: Uint32Array
  private bytes: Uint8Array
  private view: DataView
  private slotCount = SLOTS_MIN
  private used = 0
  private size = 0

  constructor(budgetBytes: number, hash: KeyHash) {
    this.hash = hash
    this.slots = new Uint32Array(Math.max(SLOTS_MIN, Math.floor(budgetBytes / 16)))
    this.bytes = new Uint8Array(budgetBytes - this.slots.byteLength)
    this.view = new DataView(this.bytes.buffer)
  }

  /** Empties the map, in time proportional to `keysMax`. */
  reset(keysMax: number): void {
    this.slotCount = Math.min(this.slots.length, Math.max(SLOTS_MIN, 2 * keysMax))
    this.slots.fill(0, 0, this.slotCount)
    this.used = 0
    this.size = 0
  }

  /** Returns false if the map is full. The first key always fits, so every pass makes progress. */
  put(key: Uint8Array, offset: number): boolean {
    const hash = this.hash(key)
    const slot = this.find(key, hash)
    let at = (this.slots[slot] as number) - 1
    if (at < 0) {
      at = this.used
      const end = at + KEY_AT + key.length
      if (2 * this.size >= this.slotCount) return false
      if (end > this.bytes.length) {
        if (this.size > 0) return false
        this.bytes = new Uint8Array(end)
        this.view = new DataView(this.bytes.buffer)
      }
      this.view.setUint32(at + HASH_AT, hash)
      this.view.setUint32(at + LENGTH_AT, key.length)
      this.bytes.set(key, at + KEY_AT)
      this.slots[slot] = at + 1
      this.used = end
      this.size++
    }
    this.view.setFloat64(at, offset)
    return true
  }

  /** -1 if the key is absent. */
  get(key: Uint8Array): number {
    const at = (this.slots[this.find(key, this.hash(key))] as number) - 1
    return at < 0 ? -1 : this.view.getFloat64(at)
  }

  /** Infinity if the map is empty. */
  lowestOffset(): number {
    let lowest = Number.POSITIVE_INFINITY
    for (let at = 0; at < this.used; at += KEY_AT + this.view.getUint32(at + LENGTH_AT)) {
      lowest = Math.min(lowest, this.view.getFloat64(at))
    }
    return lowest
  }

  private find(key: Uint8Array, hash: number): number {
    for (let slot = hash % this.slotCount; ; slot = (slot + 1) % this.slotCount) {
      const at = (this.slots[slot] as number) - 1
      if (at < 0) return slot
      if (this.view.getUint32(at + HASH_AT) === hash && this.hasKeyAt(at, key)) return slot
    }
  }

  private hasKeyAt(at: number, key: Uint8Array): boolean {
    if (this.view.getUint32(at + LENGTH_AT) !== key.length) return false
    for (let i = 0; i < key.length; i++) if (this.bytes[at + KEY_AT + i] !== key[i]) return false
    return true
  }
}
