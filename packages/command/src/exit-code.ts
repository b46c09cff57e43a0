// The command's exit codes, and the mapping from errors to codes.

import { isWalrusError, systemErrorCode } from '@walrus-log/core'

export const EXIT_OK = 0
/** The command failed, for example because of rejected records, a failed verification, or an unreachable log. */
export const EXIT_FAILED = 1
/** Invalid arguments or missing files. Nothing was changed. */
export const EXIT_USAGE = 2
/** The cluster works, but is degraded. */
export const EXIT_DEGRADED = 3
/** A missing, invalid or insufficient token, or a node of a different cluster. Retrying does not help. */
export const EXIT_DENIED = 4
/** Interrupted by Ctrl-C. By shell convention, 128 plus the signal's number. */
export const EXIT_INTERRUPTED = 130

const codesOfUsage: readonly string[] = ['INVALID_ARGUMENT', 'TOPIC_MISMATCH', 'UNKNOWN_TOPIC', 'UNKNOWN_GROUP']

/** Errors that may clear up by themselves. They must not map to `EXIT_USAGE`, or a service manager would not restart the node. */
const TRANSIENT_CAUSES: readonly string[] = [
  'EADDRINUSE',
  'EADDRNOTAVAIL',
  'EAI_AGAIN',
  'ENOTFOUND',
  'EMFILE',
  'ENFILE',
]

const codesOfDenial: readonly string[] = ['UNAUTHENTICATED', 'FORBIDDEN', 'UNTRUSTED_NODE']

/** Whether access was denied. Also recognizes an error whose message is a text-protocol reply. */
export function isDenial(error: unknown): boolean {
  if (isWalrusError(error)) return codesOfDenial.includes(error.code)
  return error instanceof Error && isDenialAnswer(error.message)
}

export const isDenialAnswer = (answer: string): boolean =>
  codesOfDenial.some((code) => answer.startsWith(`ERR ${code}`))

export function exitCodeOf(error: unknown): number {
  if (isDenial(error)) return EXIT_DENIED
  if (!isWalrusError(error) || !codesOfUsage.includes(error.code)) return EXIT_FAILED
  return TRANSIENT_CAUSES.includes(systemErrorCode(error.cause)) ? EXIT_FAILED : EXIT_USAGE
}
