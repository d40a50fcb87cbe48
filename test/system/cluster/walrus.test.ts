// The smoke test of walrus-node and walrus-cli. The other cluster tests are in walrus.soak.ts.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { connect } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { readValues } from '../../support/client/read.ts'
import { withNodes } from './walrus-nodes.ts'

test('logs: the initial topic works through walrus-cli, a half-closed socket and the SDK', () =>
  withNodes({ WALRUS_DISABLE_IO_URING: '1', RUST_LOG: 'warn,walrus=INFO' }, async (nodes) => {
    const cli = (id: number, args: string[], input = ''): unknown[] => {
      const words = ['build/bin/walrus-cli.js', '--addr', `127.0.0.1:${nodes.port(id)}`, ...args]
      const { status, stdout, stderr } = spawnSync(process.execPath, words, {
        input,
        encoding: 'utf8',
      })
      return [status, stdout, stderr]
    }
    assert.match(nodes.log(1), /WALRUS_DISABLE_IO_URING has no effect/)
    assert.deepEqual(cli(2, ['put', 'logs', 'hello world']), [0, 'OK\n', ''])
    assert.deepEqual(cli(3, [], 'GET logs\r\n\nget logs\n'), [0, 'OK hello world\nEMPTY\n', ''])
    assert.deepEqual(cli(1, ['get', 'other']), [1, '', 'ERR unknown topic other\n'])

    const socket = connect(nodes.port(2), '127.0.0.1').end('\x0a\0\0\0PUT logs x\x08\0\0\0GET logs')
    assert.equal(await text(socket), '\x02\0\0\0OK\x04\0\0\0OK x')

    const sdk = nodes.sdk()
    try {
      const value = 'compressed'.repeat(500)
      await sdk.producer({ codec: 'gzip' }).send({ topic: 'logs', value })
      assert.deepEqual(await nodes.send(3, 'GET logs'), [`OK ${value}`])
      const values = await readValues(sdk, 'logs')
      assert.deepEqual(values, ['hello world', 'x', value])
    } finally {
      await sdk.close()
    }
  }))
