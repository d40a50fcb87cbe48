// Input that is read twice. A file is opened again, and a pipe is copied to a temporary file.

import { randomUUID } from 'node:crypto'
import { createReadStream, statSync } from 'node:fs'
import { type FileHandle, open, unlink } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** More than this goes to the temporary file. */
const MEMORY_BYTES_MAX = 256 * 1024

export class RewindableInput implements AsyncDisposable {
  /** Set if the input is a regular file. */
  readonly path: string | undefined
  private readonly source: AsyncIterator<Uint8Array>
  private readonly head: Uint8Array[] = []
  private bytes = 0
  private copy: FileHandle | undefined

  constructor(input: AsyncIterable<Uint8Array>, file: string | undefined) {
    this.source = input[Symbol.asyncIterator]()
    this.path = file !== undefined && file !== '-' && statSync(file).isFile() ? file : undefined
  }

  /** The caller may stop early. */
  async *firstPass(): AsyncIterable<Uint8Array> {
    for await (const chunk of this.rest()) {
      if (this.path === undefined) await this.keep(chunk)
      yield chunk
    }
  }

  async *secondPass(): AsyncIterable<Uint8Array> {
    if (this.path !== undefined) return yield* createReadStream(this.path)
    yield* this.head.splice(0)
    if (this.copy !== undefined) yield* this.copy.createReadStream({ start: 0, autoClose: false })
    yield* this.rest()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.copy?.close()
  }

  /** Leaving a loop over it does not close the source. */
  private rest(): AsyncIterable<Uint8Array> {
    return { [Symbol.asyncIterator]: () => ({ next: () => this.source.next() }) }
  }

  private async keep(chunk: Uint8Array): Promise<void> {
    if (this.bytes < MEMORY_BYTES_MAX) this.head.push(chunk)
    else await (this.copy ??= await namelessFile()).appendFile(chunk)
    this.bytes += chunk.length
  }
}

/** It is gone when the process ends, however that happens. */
async function namelessFile(): Promise<FileHandle> {
  const path = join(tmpdir(), `eg-cli-${randomUUID()}`)
  const file = await open(path, 'wx+', 0o600)
  await unlink(path)
  return file
}
