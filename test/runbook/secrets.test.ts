import { expect } from 'vitest'
import { until } from '../../packages/cluster/test/nodes/node-processes.js'
import { type Nodes, onClusters, SECURED, TIERED } from './cluster.js'
import { row, section } from './pages.js'

const tokens = section('security.md', 'Give each application a token')
const changing = section('secrets.md', 'Change the secret')

/** The exit code of a command whose credentials are refused. */
const DENIED = 4

const RENEW = tokens.command('walrus token create billing --again')
const MOVE = tokens.command('mv new.token')
const REVOKE_OLDER = tokens.command('walrus token revoke billing --older')

async function expectDenied(nodes: Nodes, tokenFile: string): Promise<void> {
  for (const address of nodes.addresses()) {
    const line = `walrus read trips --limit 1 --cluster ${address} --token-file ${tokenFile}`
    await until(`${address} refuses ${tokenFile}`, async () => (await nodes.site.attempt(line)).code === DENIED)
  }
}

async function copySecret(nodes: Nodes, keysCount: number): Promise<void> {
  nodes.site.shell('for id in 1 2 3; do cp secret secret$id; done')
  await until(`all nodes have ${keysCount} keys`, async () => {
    return (await nodes.status()).nodes.every(({ security }) => security?.keyIds.length === keysCount)
  })
}

onClusters(
  (procedure) => {
    procedure([row('A token has leaked'), tokens], 'a leaked token is replaced, or revoked', async (nodes) => {
      const { site } = nodes
      await nodes.work()
      site.shell('cp billing.token leaked.token')
      await nodes.run(RENEW)
      site.shell(MOVE)
      await nodes.run(REVOKE_OLDER)
      await nodes.run(REVOKE_OLDER)
      await expectDenied(nodes, 'leaked.token')
      await nodes.expectIntact()

      await nodes.run('walrus token create spare --consume trips > spare.token')
      await nodes.run('walrus read trips --limit 1 --token-file spare.token')
      const revoke = row('A token has leaked').command('walrus token revoke').replace('NAME', 'spare')
      await nodes.run(revoke)
      await nodes.run(revoke)
      await expectDenied(nodes, 'spare.token')
      await nodes.expectIntact()
    })

    procedure(
      [row('The secret has leaked'), changing],
      'the secret is changed while the cluster runs',
      async (nodes) => {
        const { site } = nodes
        await nodes.work()
        site.shell('cp secret leaked.secret; cp billing.token leaked.token')
        await site.run(changing.command('walrus secret add'))
        // The operator runs step 3 before step 2.
        expect((await nodes.run(RENEW)).stderr).toContain('until its secret file has the key')
        await copySecret(nodes, 2)
        await nodes.run(RENEW)
        site.shell(MOVE)
        await nodes.run(REVOKE_OLDER)
        await nodes.expectIntact()

        site.shell('head -n 1 secret > shorter; cat shorter > secret')
        await copySecret(nodes, 1)
        await expectDenied(nodes, 'leaked.token')
        await site.run(`walrus token list --cluster ${nodes.addresses()[0]} --secret-file leaked.secret`, DENIED)
        await nodes.expectIntact()
      },
    )

    procedure([row('A node has lost its secret file')], 'a lost secret file is copied or replaced', async (nodes) => {
      const { site } = nodes
      await nodes.work()
      await nodes.stop(2)
      site.shell('rm secret2')
      await site.expectUnchanged(['disk2'], async () => expect(await nodes.expectRefused(2)).toContain('secret2'))
      site.shell('cp -p secret1 secret2')
      await nodes.start(2)
      await nodes.work()

      await nodes.stopApplication()
      await nodes.stop(1, 2, 3)
      site.shell('rm secret secret1 secret2 secret3')
      await site.run('walrus secret create secret')
      site.shell('for id in 1 2 3; do cp -p secret secret$id; done')
      await nodes.start(1, 2, 3)
      await expectDenied(nodes, 'billing.token')
      await nodes.run(RENEW)
      site.shell(MOVE)
      await nodes.expectIntact()
    })
  },
  [SECURED, TIERED],
)
