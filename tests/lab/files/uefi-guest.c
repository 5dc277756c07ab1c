/* What runs in a lab guest with UEFI and a TPM. It ticks like guest.c. Each boot leaves a random
   stamp in a UEFI variable and in the TPM's non-volatile memory, and prints the stamps that it found.

   OVMF loads it as an EFI application. Sources: UEFI 2.10 (4.3 to 4.5), the TCG's EFI Protocol
   Specification (6.2), and TPM 2.0 part 3 (31.3, 31.7, 31.13). */
#include <stdint.h>

typedef __attribute__((ms_abi)) uint64_t (*service)();
struct services {
  uint64_t header[3];
  service call[];
};
struct system_table {
  uint64_t unused[11];
  struct services *runtime, *boot;
};
struct guid {
  uint32_t first;
  uint16_t second, third;
  uint8_t rest[8];
};

/* Positions in the tables of the boot services, the runtime services and the TCG2 protocol. */
enum { CREATE_EVENT = 7, SET_TIMER = 8, WAIT_FOR_EVENT = 9, SET_WATCHDOG = 29, LOCATE_PROTOCOL = 37 };
enum { GET_VARIABLE = 6, SET_VARIABLE = 8 };
enum { SUBMIT_COMMAND = 3 };

enum { SERIAL = 0x3f8, PM_STATUS = 0x600, PM_ENABLE = 0x602, PM_CONTROL = 0x604 };
enum { POWER_BUTTON = 0x100, POWER_OFF = 0x2000 };

static void out8(uint16_t port, uint8_t value) { asm volatile("outb %0, %1" ::"a"(value), "Nd"(port)); }
static void out16(uint16_t port, uint16_t value) { asm volatile("outw %0, %1" ::"a"(value), "Nd"(port)); }
static uint8_t in8(uint16_t port) {
  uint8_t value;
  asm volatile("inb %1, %0" : "=a"(value) : "Nd"(port));
  return value;
}
static uint16_t in16(uint16_t port) {
  uint16_t value;
  asm volatile("inw %1, %0" : "=a"(value) : "Nd"(port));
  return value;
}

static void put(char character) {
  while (!(in8(SERIAL + 5) & 0x20)) {
  }
  out8(SERIAL, character);
}

static void write(const char *text) {
  while (*text) put(*text++);
}

static void write_number(uint32_t number) {
  if (number > 9) write_number(number / 10);
  put('0' + number % 10);
}

/* Stores the stamp, and returns the one before it; 0 if there was none. */
static uint32_t stamp_variable(struct services *runtime, uint32_t stamp) {
  static const struct guid vendor = {0x6c616200, 1, 2, {3}};
  enum { NON_VOLATILE = 7 };
  uint32_t found = 0;
  uint64_t size = sizeof found;
  runtime->call[GET_VARIABLE](u"Stamp", &vendor, 0ul, &size, &found);
  runtime->call[SET_VARIABLE](u"Stamp", &vendor, NON_VOLATILE, sizeof stamp, &stamp);
  return found;
}

/* Parts of TPM commands, big-endian. `submit` fills in the size. */
#define COMMAND(code) 0x80, 2, 0, 0, 0, 0, 0, 0, 1, code
#define OWNER 0x40, 0, 0, 1
#define INDEX 1, 0, 0, 1
#define EMPTY_PASSWORD 0, 0, 0, 9, 0x40, 0, 0, 9, 0, 0, 0, 0, 0
#define SHA256 0, 0x0b
#define OWNER_READS_AND_WRITES 0, 2, 0, 2
enum { NV_DEFINE_SPACE = 0x2a, NV_WRITE = 0x37, NV_READ = 0x4e, ANSWER_BYTES = 64, ANSWER_DATA = 16 };

static int submit(service *tpm, uint8_t *command, uint8_t size, uint8_t *answer) {
  command[5] = size;
  return !tpm[SUBMIT_COMMAND](tpm, size, command, ANSWER_BYTES, answer) && !answer[8] && !answer[9];
}

/* Stores the stamp, and returns the one before it; 0 if there was none. */
static uint32_t stamp_tpm(struct services *boot, uint32_t stamp) {
  static const struct guid tcg2 = {
      0x607f766c, 0x7455, 0x42be, {0x93, 0x0b, 0xe4, 0xd7, 0x6d, 0xb2, 0x72, 0x0f}};
  service *tpm;
  if (boot->call[LOCATE_PROTOCOL](&tcg2, 0ul, &tpm)) return 0;
  uint8_t answer[ANSWER_BYTES];
  uint32_t found = 0;
  uint8_t load[] = {COMMAND(NV_READ), OWNER, INDEX, EMPTY_PASSWORD, 0, sizeof stamp, 0, 0};
  uint8_t define[] = {COMMAND(NV_DEFINE_SPACE), OWNER, EMPTY_PASSWORD, 0, 0, 0, 14,
                      INDEX, SHA256, OWNER_READS_AND_WRITES, 0, 0, 0, sizeof stamp};
  if (submit(tpm, load, sizeof load, answer)) __builtin_memcpy(&found, answer + ANSWER_DATA, sizeof found);
  else submit(tpm, define, sizeof define, answer);
  uint8_t store[] = {COMMAND(NV_WRITE), OWNER, INDEX, EMPTY_PASSWORD, 0, sizeof stamp,
                     stamp, stamp >> 8, stamp >> 16, stamp >> 24, 0, 0};
  submit(tpm, store, sizeof store, answer);
  return found;
}

__attribute__((ms_abi)) void run(void *image, struct system_table *system) {
  enum { TIMER_EVENT = 0x80000000, PERIODIC = 1 };
  const uint64_t second = 10000000, boot_id = __builtin_ia32_rdtsc();
  service *boot = system->boot->call;
  write("\r\nSTAMP new=");
  write_number(boot_id);
  write(" variable=");
  write_number(stamp_variable(system->runtime, boot_id));
  write(" tpm=");
  write_number(stamp_tpm(system->boot, boot_id));
  write("\r\n");

  void *timer;
  uint64_t index;
  boot[SET_WATCHDOG](0ul, 0ul, 0ul, 0ul);
  boot[CREATE_EVENT](TIMER_EVENT, 0ul, 0ul, 0ul, &timer);
  boot[SET_TIMER](timer, PERIODIC, second);
  out16(PM_ENABLE, POWER_BUTTON);
  for (uint32_t tick = 1;; tick++) {
    write("LAB uefi boot_id=00000000-0000-0000-0000-");
    for (int shift = 44; shift >= 0; shift -= 4) put("0123456789abcdef"[boot_id >> shift & 15]);
    write(" boots=0 tick=");
    write_number(tick);
    write("\r\n");
    boot[WAIT_FOR_EVENT](1ul, &timer, &index);
    if (in16(PM_STATUS) & POWER_BUTTON) out16(PM_CONTROL, POWER_OFF);
  }
}
