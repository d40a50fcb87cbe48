import assert from 'node:assert/strict'
import fs from 'node:fs/promises'
import net from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { takeLock } from '../../../src/io/disk/lock.ts'
import { inTempDir } from '../../support/virtual-time.ts'

const UNSUPPORTED = { message: /cannot hold the lock, a Unix socket .* Use a local file system/ }

function failure(code: string): Error {
  return Object.assign(new Error(code), { code })
}

test('a file system without sockets is named as the reason that the lock fails', (t) =>
  inTempDir(async (dir) => {
    t.mock.method(net.Server.prototype, 'listen', function (this: net.Server) {
      queueMicrotask(() => this.emit('error', failure('ENOTSUP')))
    })
    await assert.rejects(takeLock(join(dir, 'lock'), 'lock'), UNSUPPORTED)
  }))

test('a file system without hard links is named too, but a full disk is not taken for one', (t) =>
  inTempDir(async (dir) => {
    const codes = ['EPERM', 'ENOSPC']
    t.mock.method(fs, 'link', () => Promise.reject(failure(codes.shift() ?? '')))
    await assert.rejects(takeLock(join(dir, 'lock'), 'lock'), UNSUPPORTED)
    await assert.rejects(takeLock(join(dir, 'lock'), 'lock'), { fault: 'full' })
  }))
