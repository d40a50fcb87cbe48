// The indexes of uploaded segments that were read lately.

import type { RemoteIndex } from '../../storage/remote/remote-index.ts'
import type { RemoteSegment } from '../../storage/remote/remote-segment.ts'

const OVERHEAD_BYTES = 512

export class IndexCache {
  private readonly bytesMax: number
  /** By upload directory, least recently used first. */
  private readonly loaded = new Map<string, RemoteIndex>()
  private readonly loading = new Map<string, Promise<RemoteIndex>>()
  private bytes = 0

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  get(segment: RemoteSegment): Promise<RemoteIndex> {
    const { dir } = segment
    const index = this.loaded.get(dir)
    if (index !== undefined) {
      this.loaded.delete(dir)
      this.loaded.set(dir, index)
      return Promise.resolve(index)
    }
    const loading = this.loading.get(dir) ?? this.load(segment)
    this.loading.set(dir, loading)
    return loading
  }

  private async load(segment: RemoteSegment): Promise<RemoteIndex> {
    const index = await segment.loadIndex().finally(() => this.loading.delete(segment.dir))
    this.bytes += index.bytes.length + OVERHEAD_BYTES
    for (const [dir, oldest] of this.loaded) {
      if (this.bytes <= this.bytesMax) break
      this.loaded.delete(dir)
      this.bytes -= oldest.bytes.length + OVERHEAD_BYTES
    }
    this.loaded.set(segment.dir, index)
    return index
  }
}
