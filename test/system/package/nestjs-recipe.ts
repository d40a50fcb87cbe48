// Runs the NestJS worker of docs/develop/processing.md on PostgreSQL's WebAssembly build.

import assert from 'node:assert/strict'
import { startBroker } from '../../../src/testing.ts'
import { blocksOf } from '../docs/blocks.ts'
import { Project } from './project.ts'

export const POSTGRES_PACKAGES = ['@electric-sql/pglite@0.6.4', 'pg@8.23.1', '@types/pg@8']
const PACKAGES = [
  '@nestjs/common@11.2.14',
  '@nestjs/core@11.2.14',
  ...POSTGRES_PACKAGES,
  'typescript@5.6.3',
]
export const NEST_TSC =
  '--strict --skipLibCheck --target es2022 --experimentalDecorators --emitDecoratorMetadata'.split(
    ' ',
  )

/** The worker gets every credit twice, and the answers to some of its statements are lost. */
const MAIN = `
const { Module } = require('@nestjs/common')
const { NestFactory } = require('@nestjs/core')
const { PGlite } = require('@electric-sql/pglite')
const { EastGuard } = require('eastguard')
const { Pool } = require('pg')
const { CreditsWorker } = require('./worker.js')

async function main(address, tables) {
  const database = new PGlite()
  await database.exec(tables)
  let calls = 0
  const query = async (...args) => {
    await database.query(...args)
    if (++calls % 25 === 0) throw new Error('the connection was lost')
  }
  class App {}
  Module({ providers: [CreditsWorker, { provide: Pool, useValue: { query } }] })(App)
  const client = new EastGuard({ seeds: [address] })
  const admin = client.admin()
  await admin.createTopic('credits', { policy: { partitions: 2 } })
  const credits = Array.from({ length: 100 }, (_, id) => ({ id: 'c' + id, account: 'a' + (id % 2), cents: 3 }))
  await client.producer().sendBatch(credits.map((each) => ({ topic: 'credits', key: each.account, value: JSON.stringify(each) })))
  for (const expected of [104, 208]) {
    const app = await NestFactory.createApplicationContext(App)
    while (calls < expected) await new Promise((resolve) => setTimeout(resolve, 20))
    await app.close()
    await admin.resetOffsets('balances', 'earliest')
  }
  const { rows } = await database.query('SELECT cents FROM balances')
  console.log('balances: ' + rows.map(({ cents }) => cents))
  await Promise.all([client.close(), database.close()])
}
main(...process.argv.slice(2))`

/** `install` holds npm's arguments that add the package. */
export async function checkNestRecipe(install: readonly string[]): Promise<void> {
  const [tables = '', worker = ''] = blocksOf('docs/develop/processing.md')
    .map(({ text }) => text)
    .filter((text) => text.includes('applied'))
  using project = new Project()
  await project.run('npm', ...install, ...PACKAGES)
  await using broker = await startBroker()
  project.write('worker.ts', worker.replace('127.0.0.1:2921', broker.address))
  await project.run('node_modules/.bin/tsc', ...NEST_TSC, '--module', 'node16', 'worker.ts')
  project.write('main.js', MAIN)
  const output = await project.run('node', 'main.js', broker.address, tables)
  assert.match(output, /CreditsWorker.*a record handler failed[^]*\nbalances: 150,150\n/)
}
