// How messages name an option that is also a flag of a command.

export const flagOf = (field: string): string => `--${field.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`

/** For code that cannot know whether the user passed the flag or the library's option: `--tls-key (tlsKey)`. */
export const bothNames = (field: string): string => `${flagOf(field)} (${field})`
