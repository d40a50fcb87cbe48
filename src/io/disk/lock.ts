// An exclusive lock on the data directory, built on Unix sockets because Node has no flock.
//
// A listening socket accepts connections exactly as long as its process lives, regardless of pids,
// clocks or containers, so connecting tests whether the owner is alive. The socket is a file:
// abstract sockets are per network namespace and would not exclude containers sharing a volume.
//
//   lock/0        a plain file: the initial, unowned state
//   lock/7        socket of the 7th owner; refuses connections, so that owner is dead
//   lock/8        socket of the 8th owner; accepts connections, so the lock is held
//   lock/.x3f9    a contender's temporary socket
//
// Replacing a dead socket file would be a race, so names are never reused. The highest number holds
// the lock, and a contender that finds it dead links the next number. This is atomic: link(2) fails
// on an existing name, and the socket is listening before it is linked.
//
// One race remains. A slow contender that saw 7 dead could link 8 after others have created 8 to 10
// and removed up to 9. So owners remove old numbers in ascending order, and after linking n a
// contender checks that the same n-1 (by inode and mtime) still exists. If so, n has never existed
// before. If not, it unlinks n and starts again. The highest number is never removed.
//
// Network file systems are not protected: another machine's socket always looks dead.

import { randomBytes } from 'node:crypto'
import fs from 'node:fs/promises'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { DiskError, type DiskLock } from '../../ports/disk.ts'
import { diskError, errorCode } from './faults.ts'

const ATTEMPTS_MAX = 100
/** Socket addresses hold 104 bytes on macOS, 108 on Linux, with a zero at the end. */
const SOCKET_PATH_BYTES_MAX = 100
/** How long to wait for the owner's pid, which is used only in the error message. */
const PID_TIMEOUT_MS = 500

/** How file systems refuse to create a socket or a hard link. */
const UNSUPPORTED = ['EPERM', 'ENOTSUP', 'EOPNOTSUPP', 'ENOSYS', 'EINVAL', 'EXDEV', 'EMLINK']

/** `dir` on the file system; `path` is its name in messages. */
export async function takeLock(dir: string, path: string): Promise<DiskLock> {
  try {
    return await contend(dir, path)
  } catch (error) {
    if (error instanceof DiskError || errorCode(error) === undefined) throw error
    throw diskError('lock', path, error)
  }
}

async function contend(dir: string, path: string): Promise<DiskLock> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const numbers = await listNumbers(dir)
    const greatest = numbers.at(-1)
    if (greatest === undefined) {
      await begin(dir)
      continue
    }
    const predecessor = await identity(dir, greatest)
    const state = greatest === 0 ? 'dead' : await probe(dir, greatest)
    if (state === 'gone') continue
    if (state !== 'dead') {
      throw new DiskError('locked', path, `cannot lock ${path}: it is held by ${state.owner}`)
    }
    const server = await claim(dir, greatest + 1, predecessor)
    if (server === undefined) continue
    await removeStaleSockets(dir, greatest + 1)
    return { release: () => close(server) }
  }
  throw new DiskError(
    'locked',
    path,
    `cannot lock ${path}: too many processes are competing for it`,
  )
}

/** Ascending. Empty when the directory is not there or has no numbers yet. */
async function listNumbers(dir: string): Promise<number[]> {
  const names = await fs.readdir(dir).catch((error: unknown) => {
    if (errorCode(error) === 'ENOENT') return []
    throw error
  })
  return names
    .filter((name) => /^\d{1,15}$/.test(name))
    .map(Number)
    .sort((a, b) => a - b)
}

/** Atomically creates the directory with lock/0: rename fails if the target is not empty. */
async function begin(dir: string): Promise<void> {
  const fresh = await fs.mkdtemp(`${dir}-`)
  try {
    await fs.writeFile(join(fresh, '0'), '', { mode: 0o600 })
    await fs.rename(fresh, dir)
  } catch (error) {
    await fs.rm(fresh, { recursive: true, force: true })
    const code = errorCode(error)
    // Another process may have created the directory first.
    if (code !== 'ENOTEMPTY' && code !== 'EEXIST') throw error
  }
}

/** Distinguishes a lock file from a later one with the same number. */
async function identity(dir: string, number: number): Promise<string> {
  try {
    const stats = await fs.lstat(join(dir, String(number)), { bigint: true })
    return `${stats.ino}/${stats.mtimeNs}`
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return 'gone'
    throw error
  }
}

type Owner = 'dead' | 'gone' | { readonly owner: string }

async function probe(dir: string, number: number): Promise<Owner> {
  return onSocketPath(dir, String(number), (socketPath) => {
    return new Promise<Owner>((resolve, reject) => {
      let owner = ''
      const socket = net.connect(socketPath)
      const alive = (): void => {
        socket.destroy()
        resolve({ owner: owner === '' ? 'another process' : `process ${owner}` })
      }
      socket.setEncoding('latin1')
      socket.setTimeout(PID_TIMEOUT_MS, alive)
      socket.on('data', (text: string) => {
        owner = (owner + text).slice(0, 20)
      })
      socket.on('end', alive)
      socket.on('error', (error) => {
        const code = errorCode(error)
        if (code === 'ECONNREFUSED') resolve('dead')
        else if (code === 'ENOENT') resolve('gone')
        // The backlog is full or the owner has just closed. Either way it was alive.
        else if (code === 'EAGAIN' || code === 'ECONNRESET' || code === 'EPIPE') alive()
        else reject(error)
      })
    })
  })
}

/** Links a listening socket as `number`. Undefined if another process won the race. */
async function claim(
  dir: string,
  number: number,
  predecessor: string,
): Promise<net.Server | undefined> {
  const temporary = `.${randomBytes(6).toString('hex')}`
  const server = net.createServer((socket) => {
    socket.on('error', () => undefined)
    socket.end(String(process.pid))
  })
  server.unref()
  try {
    await onSocketPath(dir, temporary, (socketPath) => listen(server, socketPath))
    await fs.link(join(dir, temporary), join(dir, String(number)))
  } catch (error) {
    await close(server)
    const code = errorCode(error)
    // EEXIST: the number is taken. ENOENT: the new owner removed our temporary socket.
    if (code === 'EEXIST' || code === 'ENOENT') return undefined
    if (code === undefined || !UNSUPPORTED.includes(code)) throw error
    const message = `its file system cannot hold the lock, a Unix socket with a hard link (${code}). Use a local file system such as ext4 or XFS, or a Docker volume, instead of a network share or a folder shared with Windows or macOS`
    throw new DiskError('io', dir, message, error)
  } finally {
    await fs.rm(join(dir, temporary), { force: true })
  }
  if (predecessor !== 'gone' && (await identity(dir, number - 1)) === predecessor) return server
  await fs.rm(join(dir, String(number)), { force: true })
  await close(server)
  return undefined
}

/** Removes temporary sockets, then the numbers below `owned` in ascending order. */
async function removeStaleSockets(dir: string, owned: number): Promise<void> {
  for (const name of await fs.readdir(dir)) {
    if (name.startsWith('.')) await fs.rm(join(dir, name), { force: true })
  }
  for (const number of await listNumbers(dir)) {
    if (number < owned) await fs.rm(join(dir, String(number)), { force: true })
  }
}

/** Calls `use` with a path to `dir/name` that fits a socket address, via a symlink if needed. */
async function onSocketPath<T>(
  dir: string,
  name: string,
  use: (socketPath: string) => Promise<T>,
): Promise<T> {
  const direct = join(dir, name)
  if (Buffer.byteLength(direct) <= SOCKET_PATH_BYTES_MAX) return use(direct)
  const shortcut = await fs.mkdtemp(join(tmpdir(), 'eg-'))
  try {
    await fs.symlink(dirname(direct), join(shortcut, 'd'))
    return await use(join(shortcut, 'd', name))
  } finally {
    await fs.rm(shortcut, { recursive: true, force: true })
  }
}

function listen(server: net.Server, socketPath: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once('error', reject)
    server.listen(socketPath, () => {
      server.off('error', reject)
      server.on('error', () => undefined)
      resolve()
    })
  })
}

function close(server: net.Server): Promise<void> {
  return new Promise((resolve) => {
    server.close(() => resolve())
  })
}
