/*
 * A part of hammer2_operations.h: reading and writing JSON Lines, and memory that lasts for one request.
 *
 * SPDX-License-Identifier: BSD-3-Clause
 */
#ifndef H2O_WIRE_H
#define H2O_WIRE_H

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "h2o_kernel.h"

FILE *(fdopen)(int, const char *); /* strict C99 hides it */

H2O_NO_RETURN static inline void h2o_exit(const char *reason) {
    fprintf(stderr, "hammer2_operations.h: %s\n", reason);
    exit(2);
}

static inline void h2o_require(int condition) {
    if (!condition)
        h2o_exit("unexpected input; run this program with hammer2-cluster conform");
}

/* ---- Memory. Nothing is freed during a request, so no two of its objects ever have the same address. */

struct h2o_block {
    struct h2o_block *previous;
    int may_be_freed;      /* by the port, which has it from kmalloc */
    long double content[]; /* the type gives the alignment */
};

static struct h2o_block *h2o_last_block;

static inline void *h2o_allocate(size_t size) {
    struct h2o_block *block = calloc(1, sizeof *block + size);

    if (block == NULL)
        h2o_exit("out of memory");
    block->previous = h2o_last_block;
    h2o_last_block = block;
    return block->content;
}

static inline void h2o_release_all(void) {
    while (h2o_last_block) {
        struct h2o_block *block = h2o_last_block;

        h2o_last_block = block->previous;
        free(block);
    }
}

struct h2o_buffer {
    char *text;
    size_t length;
    size_t capacity;
};

static inline void h2o_reserve(struct h2o_buffer *buffer, size_t more) {
    if (buffer->capacity - buffer->length >= more)
        return;
    buffer->capacity = 2 * (buffer->length + more);
    buffer->text = realloc(buffer->text, buffer->capacity);
    if (buffer->text == NULL)
        h2o_exit("out of memory");
}

/* ---- Parsing */

enum h2o_kind { H2O_NULL, H2O_NUMBER, H2O_STRING, H2O_ARRAY, H2O_OBJECT };

struct h2o_json {
    enum h2o_kind kind;
    uint64_t number; /* in two's complement; true is 1 */
    const char *text;
    const char *key;        /* in an object */
    struct h2o_json *first; /* of an array or object */
    struct h2o_json *next;
};

#define H2O_FOR_EACH(item, container) for (const struct h2o_json *item = h2o_first(container); item; item = item->next)

/* Consume a token if it comes next. */
static inline int h2o_accept(const char **input, const char *token) {
    while (**input == ' ')
        ++*input;
    if (**input != token[0] || strncmp(*input, token, strlen(token)) != 0)
        return 0;
    *input += strlen(token);
    return 1;
}

/* Decode what follows a backslash. The oracle sends UTF-8, and escapes only ASCII characters. */
static inline char h2o_parse_escape(const char **input) {
    static const char letters[] = "\"\\/bfnrt";
    static const char meanings[] = "\"\\/\b\f\n\r\t";
    const char *letter = strchr(letters, **input);
    unsigned code = 0;
    int length = 0;

    if (letter) {
        ++*input;
        return meanings[letter - letters];
    }
    h2o_require(sscanf(*input, "u%4x%n", &code, &length) == 1 && code < 0x80);
    *input += length;
    return (char)code;
}

/* Parse a string after its opening quotation mark. */
static inline const char *h2o_parse_string(const char **input) {
    const char *end = *input;

    for (; *end != '"'; end++) {
        if (*end == '\\')
            end++;
        h2o_require(*end != '\0');
    }
    char *text = h2o_allocate((size_t)(end - *input) + 1);

    for (char *written = text; *input < end; written++) {
        *written = *(*input)++;
        if (*written == '\\')
            *written = h2o_parse_escape(input);
    }
    *input = end + 1;
    return text;
}

static inline struct h2o_json *h2o_parse(const char **input);

static inline void h2o_parse_items(const char **input, struct h2o_json *container, const char *closing) {
    struct h2o_json **last = &container->first;

    if (h2o_accept(input, closing))
        return;
    do {
        const char *key = NULL;

        if (container->kind == H2O_OBJECT) {
            h2o_require(h2o_accept(input, "\""));
            key = h2o_parse_string(input);
            h2o_require(h2o_accept(input, ":"));
        }
        *last = h2o_parse(input);
        (*last)->key = key;
        last = &(*last)->next;
    } while (h2o_accept(input, ","));
    h2o_require(h2o_accept(input, closing));
}

static inline uint64_t h2o_parse_number(const char **input) {
    char *end;

    if (h2o_accept(input, "true"))
        return 1;
    if (h2o_accept(input, "false"))
        return 0;
    uint64_t number = strtoull(*input, &end, 10);

    h2o_require(end != *input);
    *input = end;
    return number;
}

static inline struct h2o_json *h2o_parse(const char **input) {
    struct h2o_json *value = h2o_allocate(sizeof *value);

    if (h2o_accept(input, "{")) {
        value->kind = H2O_OBJECT;
        h2o_parse_items(input, value, "}");
    } else if (h2o_accept(input, "[")) {
        value->kind = H2O_ARRAY;
        h2o_parse_items(input, value, "]");
    } else if (h2o_accept(input, "\"")) {
        value->kind = H2O_STRING;
        value->text = h2o_parse_string(input);
    } else if (!h2o_accept(input, "null")) {
        value->kind = H2O_NUMBER;
        value->number = h2o_parse_number(input);
    }
    return value;
}

static inline const struct h2o_json *h2o_receive(void) {
    static struct h2o_buffer line;

    line.length = 0;
    do {
        h2o_reserve(&line, BUFSIZ);
        if (fgets(line.text + line.length, BUFSIZ, stdin) == NULL)
            h2o_exit("the oracle exited without sending stop");
        line.length += strlen(line.text + line.length);
        h2o_require(line.length > 0);
    } while (line.text[line.length - 1] != '\n');
    const char *input = line.text;

    return h2o_parse(&input);
}

/* ---- Looking into a message. An absent value is NULL, and counts as an empty container. */

static inline const struct h2o_json *h2o_first(const struct h2o_json *container) {
    return container ? container->first : NULL;
}

static inline const struct h2o_json *h2o_find(const struct h2o_json *object, const char *key) {
    H2O_FOR_EACH(member, object) {
        if (member->key && strcmp(member->key, key) == 0)
            return member;
    }
    return NULL;
}

static inline const struct h2o_json *h2o_get(const struct h2o_json *object, const char *key) {
    const struct h2o_json *member = h2o_find(object, key);

    h2o_require(member != NULL);
    return member;
}

static inline const struct h2o_json *h2o_at(const struct h2o_json *array, int index) {
    const struct h2o_json *item = h2o_first(array);

    for (; item && index > 0; index--)
        item = item->next;
    h2o_require(item != NULL);
    return item;
}

static inline int h2o_is_null(const struct h2o_json *value) {
    return value->kind == H2O_NULL;
}

static inline const char *h2o_text(const struct h2o_json *value) {
    h2o_require(value->kind == H2O_STRING);
    return value->text;
}

static inline uint64_t h2o_unsigned(const struct h2o_json *value) {
    h2o_require(value->kind == H2O_NUMBER);
    return value->number;
}

static inline int h2o_int(const struct h2o_json *value) {
    return (int)(int64_t)h2o_unsigned(value);
}

static inline int h2o_index(const struct h2o_json *value, int count) {
    h2o_require(h2o_unsigned(value) < (uint64_t)count);
    return h2o_int(value);
}

/* ---- Writing. A message is sent only when it is complete, so that an error can take its place. */

static FILE *h2o_protocol;
static struct h2o_buffer h2o_message;
static uint64_t h2o_run;
static jmp_buf h2o_on_error;

/* Move the protocol to a private descriptor, and send standard output to standard error. */
static inline void h2o_take_stdout(void) {
    h2o_protocol = fdopen(dup(STDOUT_FILENO), "w");
    if (h2o_protocol == NULL || dup2(STDERR_FILENO, STDOUT_FILENO) < 0)
        h2o_exit("cannot duplicate standard output");
    fflush(stdout);
    setvbuf(stdout, NULL, _IOLBF, BUFSIZ); /* a line that precedes a crash is not lost */
}

H2O_LIKE_PRINTF static inline void h2o_print(const char *format, ...) {
    size_t needed = 1;
    va_list arguments;

    for (;;) {
        h2o_reserve(&h2o_message, needed);
        size_t room = h2o_message.capacity - h2o_message.length;

        va_start(arguments, format);
        needed = (size_t)vsnprintf(h2o_message.text + h2o_message.length, room, format, arguments) + 1;
        va_end(arguments);
        if (needed <= room)
            break;
    }
    h2o_message.length += needed - 1;
}

/* Begin an item of an array or object. */
static inline void h2o_print_comma(void) {
    char last = h2o_message.text[h2o_message.length - 1];

    if (last != '[' && last != '{')
        h2o_print(",");
}

static inline void h2o_print_key(const char *key) {
    h2o_print_comma();
    h2o_print("\"%s\":", key);
}

static inline void h2o_print_signed(const char *key, int64_t number) {
    h2o_print_comma();
    h2o_print("\"%s\":%" PRId64, key, number);
}

static inline void h2o_print_unsigned(const char *key, uint64_t number) {
    h2o_print_comma();
    h2o_print("\"%s\":%" PRIu64, key, number);
}

static inline void h2o_print_bool(const char *key, int truth) {
    h2o_print_key(key);
    h2o_print("%s", truth ? "true" : "false");
}

static inline void h2o_print_string(const char *text) {
    h2o_print("\"");
    for (; *text; text++) {
        if (*text == '"' || *text == '\\' || (unsigned char)*text < ' ')
            h2o_print("\\u%04x", (unsigned)*text);
        else
            h2o_print("%c", *text);
    }
    h2o_print("\"");
}

static inline void h2o_send(void) {
    fprintf(h2o_protocol, "%s\n", h2o_message.text);
    fflush(h2o_protocol);
    h2o_message.length = 0;
}

/* End the request with an error, which conform reports as a failure of this test case. */
H2O_NO_RETURN static inline void h2o_fail(const char *subject, const char *complaint) {
    h2o_message.length = 0;
    h2o_print("{\"run\":%" PRIu64 ",\"error\":\"%s %s\"}", h2o_run, subject, complaint);
    longjmp(h2o_on_error, 1);
}

#endif
