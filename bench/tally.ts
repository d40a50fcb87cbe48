// Checks numbered records: every acknowledged record must be read exactly once, in order per key.
//
//   value   f64 intended send time │ u32 number │ zeros

export class Tally {
  private acknowledged = new Uint8Array(1024)
  private wasRead = new Uint8Array(1024)
  private readonly topicIndexes = new Map<string, number>()
  /** By key, then topic. A map entry for each pair would pause the client as the map grows. */
  private readonly lastOfKey = new Map<string, number[]>()
  private buffer = Buffer.alloc(0)
  private next = 0
  acks = 0
  reads = 0
  /** Records that were duplicated or out of order. */
  misordered = 0

  /** Numbers the next record and returns its value, which is valid until the next call. */
  value(
    bytes: number,
    intendedMs: number,
  ): { readonly number: number; readonly value: Uint8Array } {
    const number = this.next++
    if (number === this.wasRead.length) this.grow()
    if (this.buffer.length !== bytes) this.buffer = Buffer.alloc(bytes)
    const value = this.buffer
    value.writeDoubleBE(intendedMs, 0)
    value.writeUInt32BE(number, 8)
    return { number, value }
  }

  acked(number: number): void {
    this.acknowledged[number] = 1
    this.acks++
  }

  /** Returns the record's intended send time. */
  read(topic: string, key: string, value: Uint8Array): number {
    const bytes = Buffer.from(value.buffer, value.byteOffset, value.byteLength)
    const number = bytes.readUInt32BE(8)
    const index = this.topicIndexes.get(topic) ?? this.topicIndexes.size
    this.topicIndexes.set(topic, index)
    const last = this.lastOfKey.get(key) ?? []
    if (last.length === 0) this.lastOfKey.set(key, last)
    if (number <= (last[index] ?? -1)) this.misordered++
    else last[index] = number
    if (this.wasRead[number] === 0) this.reads++
    this.wasRead[number] = 1
    return bytes.readDoubleBE(0)
  }

  /** Records that were acknowledged but not yet read. */
  get missing(): number {
    let missing = 0
    for (let i = 0; i < this.next; i++) {
      if (this.acknowledged[i] === 1 && this.wasRead[i] === 0) missing++
    }
    return missing
  }

  private grow(): void {
    const size = 2 * this.wasRead.length
    const acknowledged = new Uint8Array(size)
    acknowledged.set(this.acknowledged)
    this.acknowledged = acknowledged
    const wasRead = new Uint8Array(size)
    wasRead.set(this.wasRead)
    this.wasRead = wasRead
  }
}
