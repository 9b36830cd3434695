package wire

import (
	"fmt"
	"os"
	"reflect"
	"sync"
)

var warned sync.Map // the set of the errors' texts, and of the pairs of a struct and a field's name

// WarnUnsendable writes to the log, once, why a request or reply cannot be sent. Many callers just try again.
func WarnUnsendable(reason error) {
	if _, again := warned.LoadOrStore(reason.Error(), true); !again {
		fmt.Fprintf(os.Stderr, "lab warning: a message cannot be sent: %v\n", reason)
	}
}

// warnUnsent writes to the log, once, that a field is left out of messages. A test that fails shows the line.
// It does not look at the value: another goroutine may be changing it, which is no race with gob.
func warnUnsent(message reflect.Type, field reflect.StructField) {
	if field.Name == "_" || Base(field.Type).PkgPath() == "sync" {
		return
	}
	if _, again := warned.LoadOrStore([2]any{message, field.Name}, true); !again {
		// The solution may have turned the package log off.
		const text = "lab warning: %v.%s is not sent, and arrives as zero. Begin its name with a capital letter.\n"
		fmt.Fprintf(os.Stderr, text, message, field.Name)
	}
}
