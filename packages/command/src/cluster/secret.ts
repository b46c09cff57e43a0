// `walrus secret`: creates and changes the file that holds a cluster's secret. It does not contact any node.

import { NodeFileSystem, shellWord } from '@walrus-log/core'
import type { Command } from 'commander'
import type { CommandAction } from '../action.js'
import type { CommandContext } from '../context.js'
import { EXIT_OK } from '../exit-code.js'

/** Imported on demand, so that the other subcommands do not load the cryptography code. */
const secretFiles = () => import('@walrus-log/cluster/internal/security/secret-file.js')

export function addSecret(program: Command, { stdout }: CommandContext, action: CommandAction): void {
  const secret = program.command('secret').description('create or change the secret that secures a cluster')
  const add = (name: string, description: string, linesOf: (path: string) => Promise<string[]>): void => {
    secret
      .command(name)
      .description(description)
      .argument('<path>', 'the secret file')
      .action((path: string) =>
        action(async () => {
          for (const line of await linesOf(path)) stdout.line(line)
          return EXIT_OK
        }),
      )
  }
  add('create', 'write a new secret to a new file that only you can read', async (path) => [
    `created ${path} with key ${(await secretFiles()).createSecretFile(path)}`,
    "Copy it to each node, and pass it to 'walrus serve' as --secret-file.",
  ])
  add('add', 'begin rotating the secret: add a new one as the first line, and keep the others', async (path) => [
    `added key ${(await secretFiles()).addSecret(path)} to ${path}. To finish the change:`,
    "1. Copy the file to each node, and wait until 'walrus cluster status' shows the key on all.",
    `2. Renew each token with 'walrus token create NAME --again', and each CA file with 'walrus secret ca ${shellWord(path)}'.`,
    '3. Delete all lines but the first, on each node.',
  ])
  add('ca', 'print the CA of each line as PEM, for clients in other languages and for Prometheus', async (path) => {
    const { readSecrets } = await import('@walrus-log/cluster/internal/security/secret.js')
    const { caCertificateOf } = await import('@walrus-log/cluster/internal/security/certificates.js')
    return readSecrets(new NodeFileSystem(), path).map((line) => caCertificateOf(line).trimEnd())
  })
}
