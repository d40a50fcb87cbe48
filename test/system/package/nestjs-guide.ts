// Compiles and runs the two services of docs/develop/nestjs.md, on PostgreSQL's WebAssembly build.

import assert from 'node:assert/strict'
import { startBroker } from '../../../src/testing.ts'
import { blocksOf } from '../docs/blocks.ts'
import { NEST_TSC, POSTGRES_PACKAGES } from './nestjs-recipe.ts'
import { Project } from './project.ts'

/**
 * Two relays run at once, and every fifth DELETE fails. A hybrid application then serves the same
 * events, and asks for a delay once.
 */
const MAIN = `
import { Controller, Get, Module } from '@nestjs/common'
import { NestFactory } from '@nestjs/core'
import { EventPattern } from '@nestjs/microservices'
import { PGlite } from '@electric-sql/pglite'
import { EastGuard, EastGuardError, RetryAfter } from 'eastguard'
import { EASTGUARD, EastGuardServer } from 'eastguard/nestjs'
import { Pool } from 'pg'
import { startBilling } from './billing.js'
import { Orders, ShopModule } from './shop.js'

let calls = 0
@Controller()
class Audit {
  @EventPattern('orders.placed', EASTGUARD)
  count() {
    if (++calls === 1) throw new RetryAfter(1)
  }
  @Get()
  get() {
    return calls
  }
}
@Module({ controllers: [Audit] })
class AuditModule {}

async function main(seed: string, tables: string) {
  const billing = await startBilling()
  const shop = await NestFactory.createApplicationContext(ShopModule)
  const database = new PGlite()
  await database.exec(tables)
  let deletes = 0
  const query = async (text: string, values: unknown[]) => {
    if (text.startsWith('DELETE') && ++deletes % 5 === 0) throw new Error('the connection was lost')
    return database.query(text, values)
  }
  Object.assign(shop.get(Pool), { query })
  const orders = shop.get(Orders)
  for (let id = 0; id < 20; id++) await orders.place('order-' + id, 2)
  while ((await database.query('SELECT 1 FROM outbox')).rows.length > 0)
    await Promise.allSettled([orders.relay(), orders.relay()])

  const client = new EastGuard({ seeds: [seed] })
  const cents = []
  for await (const { value } of client.consumer({ topic: 'orders.placed', stopAtEnd: true }))
    cents.push(JSON.parse(String(value)).cents)
  console.log('stored: ' + cents.length + ' of ' + [...new Set(cents)])
  do await new Promise((resolve) => setTimeout(resolve, 100))
  while ((await client.admin().describeGroup('billing')).partitions.reduce((sum, each) => sum + (each.committed ?? 0), 0) < 20)

  const hybrid = await NestFactory.create(AuditModule)
  hybrid.connectMicroservice({ strategy: new EastGuardServer({ client: { seeds: [seed] }, group: 'audit' }) })
  await hybrid.init()
  await hybrid.startAllMicroservices()
  await hybrid.listen(0, '127.0.0.1')
  while ((await (await fetch(await hybrid.getUrl())).text()) !== '21');
  try {
    new EastGuardServer({} as never)
  } catch (error) {
    console.log('one copy: ' + (error instanceof EastGuardError))
  }
  await Promise.all([hybrid, billing, shop, client, database].map((each) => each.close()))
}
main(process.argv[2], process.argv[3])`

/** `install` holds npm's arguments that add the package. */
export async function checkNestGuide(install: readonly string[], version: string): Promise<void> {
  const [topics = '', billing = '', tables = '', shop = ''] = blocksOf(
    'docs/develop/nestjs.md',
  ).map(({ text }) => text)
  const nest = ['common', 'core', 'microservices', 'platform-express']
  using project = new Project()
  const packages = nest.map((name) => `@nestjs/${name}@${version}`)
  await project.run('npm', ...install, ...packages, ...POSTGRES_PACKAGES, 'typescript@5.9.3')
  for (const type of ['commonjs', 'module']) {
    await using broker = await startBroker()
    const path = 'PATH="$PWD/node_modules/.bin:$PATH"'
    await project.run('sh', '-ec', `export ${path} EASTGUARD_SEEDS=${broker.address}\n${topics}`)
    project.write('package.json', JSON.stringify({ type }))
    for (const [name, text] of Object.entries({ billing, shop, main: MAIN }))
      project.write(`${name}.ts`, text.replace('127.0.0.1:2921', broker.address))
    await project.run('node_modules/.bin/tsc', ...NEST_TSC, '--module', 'nodenext', 'main.ts')
    const output = await project.run('node', 'main.js', broker.address, tables)
    assert.match(output, /\nstored: 20 of 500\n[^]*\none copy: true\n/)
    assert.equal(output.match(/^charged order-\d+ at attempt 1$/gm)?.length, 20)
  }
}
