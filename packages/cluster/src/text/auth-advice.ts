/** Appended to the refusal of a text connection that sent no `AUTH`. `TextClient` removes it, because its users never type that request. */
export const AUTH_ADVICE = '; in the text protocol, send AUTH <token> first, over TLS'
