// Package store has the jobs of a shop, each with a bug.
package store

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

var errNotFound = errors.New("not found")

type Customer struct{ Email string }

type Order struct {
	ID       int
	Name     string
	Customer *Customer
	Lines    []string
	Counts   map[string]int
}

func find(id int) error {
	return fmt.Errorf("find row %d: %w", id, errNotFound)
}

func check(ok bool, why string) {
	if !ok {
		panic(why)
	}
}

func (o *Order) Charge() error {
	return fmt.Errorf("charge card: %w", find(o.ID))
}

func (o *Order) Refund() error {
	return fmt.Errorf("refund payment: %w", find(o.ID))
}

func (o *Order) Report() error {
	_, err := os.ReadFile(fmt.Sprintf("reports/%d.csv", o.ID))
	return fmt.Errorf("load report: %w", err)
}

func (o *Order) Page() error {
	_, err := strconv.Atoi(o.Name)
	return fmt.Errorf("parse page: %w", err)
}

func (o *Order) Validate() error {
	_, err := time.ParseDuration(strconv.Itoa(o.ID))
	return errors.Join(err, fmt.Errorf("customer %q has no address", o.Name))
}

func (o *Order) Ship() error {
	check(len(o.Lines) > 0, fmt.Sprintf("order %d has no lines", o.ID))
	return nil
}

func (o *Order) Invoice() error {
	check(o.Customer != nil, "invoice without a customer")
	return nil
}

func (o *Order) Receipt() error {
	_, err := fmt.Println("To:", o.Customer.Email)
	return err
}

func (o *Order) Anonymize() error {
	defer func() { o.Customer.Email = "" }()
	o.Name = ""
	return nil
}

func (o *Order) Count() error {
	line := o.Lines[o.ID]
	o.Counts[line]++
	return nil
}

func (o *Order) Label() error {
	o.Name += strings.Repeat(" ", 2-len(o.Name))
	return nil
}
