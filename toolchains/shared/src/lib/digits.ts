export const digits = (at: Date): string => String(at.getTime())
