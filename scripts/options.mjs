// Parses the scripts' command-line options. This runs before dependencies are installed, so it uses only Node's built-ins.

import { parseArgs } from 'node:util'

/**
 * A `number` must be a non-negative integer. It stays a string, because it is passed to the tests in an environment variable.
 *
 * @typedef {{ type: 'number' | 'string' | 'boolean', default?: string, help: string }} Option
 */

/**
 * Prints the message and exits with code 2.
 *
 * @param {string} message
 * @returns {never}
 */
export function refuse(message) {
  process.stderr.write(`${message}\n`)
  process.exit(2)
}

/**
 * Parses the command line. Exits with code 0 after `--help`, and with code 2 on an unknown option.
 *
 * @template {Record<string, Option>} T
 * @param {string} about what the script does, in a sentence or two
 * @param {T} options
 * @param {string} [rest] help text for the positional arguments, if the script accepts any
 * @returns {{ positionals: string[], values: { [Name in keyof T]: T[Name]['type'] extends 'boolean' ? boolean : T[Name] extends { default:
 * string } ? string : string | undefined } }}
 */
export function readOptions(about, options, rest) {
  /** @type {Record<string, string | boolean | undefined>} */
  const values = {}
  try {
    const parsed = parseArgs({
      allowPositionals: rest !== undefined,
      options: {
        ...Object.fromEntries(
          Object.entries(options).map(([name, { type }]) => [name, { type: type === 'boolean' ? type : 'string' }]),
        ),
        help: { type: 'boolean', short: 'h' },
      },
    })
    /** @type {Record<string, string | boolean | undefined>} */
    const given = parsed.values
    if (given['help']) {
      process.stdout.write(usage(about, options, rest))
      process.exit(0)
    }
    for (const [name, option] of Object.entries(options)) {
      const value = given[name] ?? option.default
      if (option.type === 'number' && value !== undefined && !/^\d+$/.test(String(value)))
        throw new Error(`--${name} must be a non-negative integer; got '${value}'`)
      values[name] = option.type === 'boolean' ? value === true : value
    }
    return /** @type {any} */ ({ values, positionals: parsed.positionals })
  } catch (error) {
    // Keep only the first sentence of Node's message; the rest is several lines of advice.
    const [reason] = (error instanceof Error ? error.message : String(error)).split(/\.\s/)
    refuse(`${reason}; --help lists the options`)
  }
}

/**
 * @param {string} about
 * @param {Record<string, Option>} options
 * @param {string} [rest]
 */
function usage(about, options, rest) {
  const lines = Object.entries(options).map(([name, option]) => {
    const form = option.type === 'boolean' ? `--${name}` : `--${name} ${option.type === 'number' ? 'N' : 'TEXT'}`
    return `  ${form.padEnd(16)} ${option.help}${option.default ? ` (${option.default})` : ''}\n`
  })
  return `${about}\n\n${lines.join('')}${rest ? `  ${'...'.padEnd(16)} ${rest}\n` : ''}`
}
